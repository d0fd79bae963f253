"""year-fill.py DIRECTORY DAYS NAMESPACES: repeats the first backup of a repository for each further day.

The input has restic's master key and the catalogue's snapshot, as a JSON array. Each new backup also names a volume and
an image for that many more namespaces, and each snapshot gets an empty file of the index. restic would need an hour to
write these files. They share one nonce, so that openssl runs only twice.
"""
import base64
import hashlib
import json
import pathlib
import subprocess
import sys

NONCE = bytes(range(16))
directory, days, namespaces = pathlib.Path(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3])
key, catalogue = json.load(sys.stdin)


def aes(secret, text, *options):
    return subprocess.check_output(['openssl', 'enc', '-K', base64.b64decode(secret).hex(), *options], input=text)


def number(data):
    return int.from_bytes(data, 'little')


stream = aes(key['encrypt'], bytes(65536), '-aes-256-ctr', '-iv', NONCE.hex())
pad = number(aes(key['mac']['k'], NONCE, '-aes-128-ecb', '-nopad'))
factor = number(base64.b64decode(key['mac']['r'])) & 0x0ffffffc0ffffffc0ffffffc0fffffff


def poly1305(data):
    total = 0
    for at in range(0, len(data), 16):
        total = (total + number(data[at:at + 16] + b'\1')) * factor % (2**130 - 5)
    return ((total + pad) % 2**128).to_bytes(16, 'little')


def write(kind, value):
    sealed = bytes(a ^ b for a, b in zip(json.dumps(value).encode(), stream))
    content = NONCE + sealed + poly1305(sealed)
    name = hashlib.sha256(content).hexdigest()
    (directory / kind / name).write_bytes(content)
    return name


def snapshot(path, tags):
    name = write('snapshots', {'time': catalogue['time'], 'tree': catalogue['tree'], 'paths': [path], 'tags': tags})
    write('index', {'packs': [], 'unique': name})
    return name[:8]


def backup(day, previous):
    tags = [tag for tag in catalogue['tags'] if not tag.startswith(('number:', 'backup:', 'previous:'))]
    tags.append(f'backup:day{day}')
    of_part = [tag for tag in tags if tag.startswith(('ployz', 'format:', 'store:', 'began:', 'backup:'))]
    # `offsite choose` reads the last catalogue, which does not have the invented namespaces.
    for ns in range(namespaces if day < days else 0):
        tags.append(f'saved:ns{ns}')
        tags += [f'{kind}:ns{ns}/part:' + snapshot(f'/ns{ns}.{kind}.tar', of_part) for kind in ('volume', 'image')]
    snapshot('/catalogue.json', tags + [f'number:{day}', f'previous:{previous}'])
    return f'day{day}'


last = next(tag.removeprefix('backup:') for tag in catalogue['tags'] if tag.startswith('backup:'))
for each in range(2, days + 1):
    last = backup(each, last)
