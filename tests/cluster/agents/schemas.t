#!/usr/bin/python3
# test: long, 291 s; needs: agents c-tests
# Holds the JSON Schemas against the product, with python3-jsonschema: the manifests and Compose files of the tree, the
# manifests of the C tests, each key with values of every form, and the JSON of the transcripts.
#
#   tests/cluster/agents/schemas.t [inputs|outputs]
import concurrent.futures
import copy
import glob
import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import yaml
from jsonschema import Draft7Validator
from jsonschema.exceptions import best_match

BUILD = os.path.abspath(os.environ.get('BUILD', 'build'))
work = tempfile.TemporaryDirectory()
results = []

# The refusals that the schema leaves to `ployzctl plan`, by their messages. It must share every other refusal.
BEYOND_SCHEMA = {
    'a reference to another part':
        r'there is no (port|volume|service)|not a tcp port|depend on itself|dependency cycle|'
        r'must also be in|not a key of `env`|has a `schedule`, so',
    'a conflict between two parts':
        r'is already (used|the target)|is nested under|is the same path|another route of host',
    'a comparison of two values':
        r'below the reservation|the soft limit must not|\.status: must be an HTTP status',
    'a key that needs or excludes a value of another':
        r'a service with `schedule`|`once`|allowed only with `secret`|only a tmpfs can|'
        r'restart_after: (needs a probe|cannot be combined)|'
        r'needs `tls|passes through|if entrypoint is empty|`strip` can remove|'
        r'a default route has no name|clients (send no name|can encode)|only in `env` and `files`',
    'a privilege of the namespace':
        r'only in namespace system|is not the name of a (capability|sysctl)',
    'a total':
        r'exceed the limit of \d+ per namespace|is larger than|long when percent-encoded',
    'the amount of a duration or of CPUs':
        r'must be between \d+m?s and|interval is shorter|must be at least 0\.01',
    'the meaning of a path, an address or a time':
        r'normalized percent-encoding|only of dots|an empty segment|below / without|canonical form|'
        r"has host bits|'a:b' is not NAME:ADDRESS|:rr' is not HOST|'tcp' is reserved|"
        r"'(a/\.\./|dir:).*' is not a valid image|standard base64|valid minute|never due|time zone",
    'a spelling that a reader of YAML hides':
        r'\.mode: must be a string, not a number',
}

# Only timerd runs the first two. The third runs until it is interrupted, and such commands are not recorded.
NOT_REPLAYED = {'alert check', 'offsite task', 'ui'}


def check(name, problems):
    results.append(not problems)
    print(f"{'not ' if problems else ''}ok {len(results)} - {name}")
    for problem in problems[:200]:
        print('#  ', str(problem).replace('\n', '\\n')[:400])


def at_least(name, count, least):
    check(f'{name} ({count})', [] if count >= least else [f'expected at least {least}'])


def ployzctl(*arguments):
    return subprocess.run([f'{BUILD}/bin/ployzctl', *arguments], capture_output=True, text=True)


def schema_of(name):
    return json.loads(ployzctl('schema', '--json-schema', name).stdout)


def error_of(validator, value):
    error = best_match(validator.iter_errors(value))
    return error and f"{'.'.join(map(str, error.absolute_path))}: {error.message[-200:]}"


class Loader(getattr(yaml, 'CSafeLoader', yaml.SafeLoader)):
    """Reads YAML 1.2, as editors and Ployz do. PyYAML has the scalars of 1.1, in which `no` is false."""

    yaml_implicit_resolvers = {}

    def construct_mapping(self, node, deep=False):
        self.flatten_mapping(node)
        return {key.value: self.construct_object(value, deep) for key, value in node.value}


for tag, pattern in dict(null=r'~|null|Null|NULL|', bool=r'true|True|TRUE|false|False|FALSE', merge='<<',
                         int=r'[-+]?[0-9]+|0o[0-7]+|0x[0-9a-fA-F]+',
                         float=r'[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?').items():
    Loader.add_implicit_resolver(f'tag:yaml.org,2002:{tag}', re.compile(f'({pattern})$'), None)
Loader.add_constructor('tag:yaml.org,2002:int', lambda _, node: int(node.value, 0 if node.value[:2] in ('0o', '0x') else 10))
for tag in '!reset', '!override':
    Loader.add_constructor(tag, lambda _, node: None)


def load(text):
    return yaml.load(text, Loader)


def load_file(path):
    return load(Path(path).read_text())


def examples_in_documents():
    """Returns (file, value) for each example in YAML."""
    for path in ['README.md', *glob.glob('docs/*.md')]:
        for text in re.findall(r'^```ya?ml\n(.*?)^```', Path(path).read_text(), re.M | re.S):
            yield path, load(text)
    for text in re.findall(r'^\.Bd -literal\n(namespace:.*?)^\.Ed', Path('man/ployz-manifest.5').read_text(), re.M | re.S):
        yield 'man/ployz-manifest.5', load(text)


# --- manifests

def test_examples(manifest):
    files = [(path, load_file(path)) for path in glob.glob('examples/**/*.*', recursive=True) if path.endswith(('.yaml', '.json'))]
    found = [(path, value) for path, value in files if 'namespace' in value]
    for path, value in examples_in_documents():
        if 'routes' in value:
            value = {'services': {'web': {'image': 'a', **value}}}
        if 'services' in value and 'x-ployz' not in json.dumps(value):
            found.append((path, {'namespace': 'a', **value}))
    at_least('manifests in the examples and documents', len(found), 8)
    check('the schema accepts them', [f'{path}: {error}' for path, value in found if (error := error_of(manifest, value))])


def test_recorded(manifest):
    records = Path(work.name, 'manifests')
    for test in 'manifest', 'manifest-hints':
        subprocess.run([f'{BUILD}/tests/unit/libployz/{test}'], env={**os.environ, 'MANIFEST_RECORDS': str(records)}, capture_output=True)
    too_strict, too_lax, accepted, rejected = [], [], 0, 0
    beyond = dict.fromkeys(BEYOND_SCHEMA, 0)
    for text, errors in {(record['text'], record['errors'] or '') for record in map(json.loads, records.open())}:
        try:
            error = error_of(manifest, load(text))
        except yaml.YAMLError as syntax:
            error = str(syntax)
        if not errors:
            accepted += 1
            too_strict += [f'{error}: {text}'] if error else []
        elif error:
            rejected += 1
        else:
            kinds = [next((kind for kind, pattern in BEYOND_SCHEMA.items() if re.search(pattern, line)), None)
                     for line in errors.split('\n')]
            if None in kinds:
                too_lax.append(errors.split('\n')[kinds.index(None)])
            else:
                beyond[kinds[0]] += 1
    at_least('manifests that the C tests accept', accepted, 100)
    check('the schema accepts them', too_strict)
    at_least('manifests that the C tests and the schema refuse', rejected, 200)
    check('the other refusals are beyond a schema', sorted(too_lax))
    for kind, count in beyond.items():
        at_least(f'beyond a schema: {kind}', count, 1)


SERVICE = {
    'image': 'a', 'env': {'A': {'secret': 'a'}}, 'files': {'/f': {'secret': 'a'}, '/g': {'text': 'a'}},
    'ports': {'a': {'port': 80}}, 'publish': [{'port': 'a', 'host_port': 80}], 'ready': {'http': {'port': 'a'}},
    'routes': [{'http': {'port': 'a', 'hosts': ['a.test'], 'tls': 'local'}}, {'tcp': {'port': 'a', 'listen': 81}}],
    'mounts': [{'tmpfs': '1M', 'target': '/t'}], 'resources': {'ulimits': {'core': {'soft': 0, 'hard': 1000}}},
    'placement': {}, 'pre_deploy': {'command': ['a']},
}
WHOLE = {'namespace': 'a', 'volumes': {'v': {}}, 'services': {
    'a': SERVICE, 'b': {'image': 'a', 'ready': {}}, 'c': {'image': 'a', 'schedule': {'cron': '@daily'}}}}
PLACES = {
    'service': 'services a', 'env_value': 'services a env A', 'file_value': 'services a files /g', 'port': 'services a ports a',
    'publish': 'services a publish 0', 'route_spec': 'services a routes 0', 'http_route': 'services a routes 0 http',
    'tcp_route': 'services a routes 1 tcp', 'ready': 'services b ready', 'ready_http': 'services a ready http',
    'mount': 'services a mounts 0', 'resources': 'services a resources', 'ulimit': 'services a resources ulimits core',
    'placement': 'services a placement', 'pre_deploy': 'services a pre_deploy', 'job_schedule': 'services c schedule',
    'volume': 'volumes v',
}
VALUES = [None, True, 'No', 0, '0', 200, '200', 1.5, '', 'a', 'A.Test.', '1m30s', '1.5Gb', '/a', '0750', [], ['a', 5], {}, {'a': 1}]


def test_forms(manifest):
    """Gives each key each value. The product must refuse whatever the schema does."""
    rejected = []
    for name, place in [(None, ''), *PLACES.items()]:
        for key, rule in (manifest.schema['definitions'][name] if name else manifest.schema)['properties'].items():
            for value in VALUES + [word.upper() for choice in rule.get('anyOf', []) for word in choice.get('enum', [])]:
                whole = at = copy.deepcopy(WHOLE)
                for step in place.split():
                    at = at[int(step) if step.isdigit() else step]
                at[key] = value
                if not manifest.is_valid(whole):
                    rejected.append((f'{place} {key}: {json.dumps(value)}', whole))

    def converts(whole):
        Path(work.name, 'form.json').write_text(json.dumps(whole))
        return ployzctl('convert', '-f', f'{work.name}/form.json').returncode == 0

    check('the manifest that is varied is valid', [] if converts(WHOLE) and manifest.is_valid(WHOLE) else ['it is refused'])
    at_least('variations that the schema refuses', len(rejected), 1000)
    check('the product refuses them too', [name for name, whole in rejected if converts(whole)])


# --- x-ployz

def test_compose(compose):
    found = [(path, load_file(path)) for top in ('examples', 'tests/cluster/compose')
             for path in glob.glob(f'{top}/**/*.yaml', recursive=True) if 'x-ployz' in Path(path).read_text()]
    found += [(path, value) for path, value in examples_in_documents() if 'x-ployz' in json.dumps(value)]
    refused = []
    for path in glob.glob('tests/cluster/compose/cases/*.txt'):
        for title, case in re.findall(r'^=== (.*)\n((?:(?!=== ).*\n)*)', Path(path).read_text(), re.M):
            files = re.split(r'^--- .*\n', re.split(r'^[$=!~^] ', case, flags=re.M)[0], flags=re.M)
            faulty = [case.split('\n')[int(number) - 1] for number in re.findall(r'^! \^compose.yaml:(\d+):', case, re.M)]
            kind = refused if 'x-ployz' in ''.join(faulty) else found
            kind += [(f'{path}: {title}', load(text)) for text in files if 'x-ployz' in text]
    at_least('Compose files with x-ployz', len(found), 11)
    check('the schema accepts them', [f'{name}: {error}' for name, value in found if (error := error_of(compose, value))])
    at_least('cases with an error there', len(refused), 1)
    check('the schema refuses them', [name for name, value in refused if compose.is_valid(value)])

    service = 'services: {web: {image: a, ports: ["80:80"], environment: {A: b}, x-ployz: %s}}'
    rows = [(service % own, valid) for own, valid in [
        ('{replicas: "${N:-2}", pull: "${P:-never}", stop_grace: "${S:-1s}", reachable_from: "${R:-all}"}', True),
        ('{routes: [{http: {port: 80, hosts: "${H:-a.test}", tls: "${T:-local}"}}]}', True),
        ('{env: {A: null}, routes: null, ports: {tcp-80: {protocol: tcp}}, ready: {tcp: {port: 80}}}', True),
        ('{replicas: many}', False), ('{routes: [{http: {hosts: [a.test]}}]}', False), ('[replicas]', False),
    ]] + [(service % '{}' + rest, valid) for rest, valid in [
        ('\nx-ployz: {reachable_from: all}', True), ('\nx-ployz: {namespace: a}', False),
        ('\nnetworks: {default: {x-ployz: {open: true}}}', False),
    ]]
    problems = []
    for text, valid in rows:
        Path(work.name, 'compose.yaml').write_text(f'name: shop\n{text}\n')
        product = ployzctl('convert', '-f', f'{work.name}/compose.yaml')
        if (product.returncode == 0, compose.is_valid(load(text))) != (valid, valid):
            problems.append(f'{text}: {error_of(compose, load(text))}; {product.stderr}')
    check('the schema and the product agree on variables, partial maps and mistakes', problems)


# --- the JSON of the verbs

def replay():
    """Returns (arguments, output) for each command of the transcripts. `dev` is left out: it has no --json."""
    records = Path(tempfile.mkdtemp(dir=work.name))
    tests = [path for path in glob.glob('tests/program/ployzctl/*.t')
             if 'transcript.pl tests/' in Path(path).read_text() and not path.endswith('/dev.t')]
    tests.insert(0, 'tests/cluster/agents/record-offsite')

    def run(test):
        # The results differ from those in the transcript, so only its end is checked.
        env = {**os.environ, 'BUILD': BUILD, 'JSON_RECORDS': str(records), 'UPDATE': ''}
        tap = subprocess.run(['tests/contain', '280', test], env=env, capture_output=True, text=True, errors='replace').stdout
        return None if re.search(r'^1\.\.[1-9]', tap, re.M) else f'{test}: {tap[-300:]}'

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        check(f'{len(tests)} tests are replayed with --json', [problem for problem in pool.map(run, tests) if problem])
    return [((record / 'arguments').read_text(errors='replace').split('\0'), (record / 'output').read_text(errors='replace'))
            for record in records.iterdir()]


def closed(schema):
    """Returns a copy that allows no further fields, except those of the first format, and the transcripts' later key."""
    older = '|'.join(set(re.findall(r'"(\w+)"', Path('ployzctl/core/older.c').read_text())) | {'machines', 'teleport'})
    schema = copy.deepcopy(schema)
    for definition in schema['definitions'].values():
        if 'properties' in definition:
            definition.update(additionalProperties=False, patternProperties={f'^({older})$': {}})
    return schema


def test_outputs(schemas):
    verbs = re.findall(r'^\t\{ "([a-z -]+)",', Path('ployzctl/verbs.c').read_text(), re.M)
    named = re.compile(r'(?:(?:--json|-o\S+|-\S+=\S*|-\S+ \S+) )*(%s) ' % '|'.join(sorted(verbs, key=len, reverse=True)))
    commands = replay()
    for arguments in ['version'], ['schema'], ['schema', '--all'], ['schema', '--json-schema'], ['schema', '--json-schema', 'ps']:
        commands.append((arguments + [''], ployzctl('--json', *arguments).stdout))
    lines = {}
    for arguments, output in commands:
        verb = named.match('version ' if '--version' in arguments else ' '.join(arguments))
        for line in re.findall(r'^\{.*\}$', output, re.M):
            lines.setdefault(verb[1] if verb else ' '.join(arguments), set()).add(line)
    del lines['mcp']  # these lines are those of its protocol
    check('every verb that prints JSON has a schema', sorted(lines.keys() - schemas.keys()))
    check('every other verb with a schema prints JSON', sorted((schemas.keys() - lines.keys()) ^ NOT_REPLAYED))
    at_least(f'lines of {len(lines)} verbs', sum(map(len, lines.values())), 500)
    invalid, undescribed, lax = set(), set(), set()
    for verb in lines.keys() & schemas.keys():
        validator, exact = Draft7Validator(schemas[verb]), Draft7Validator(closed(schemas[verb]))
        for value in map(json.loads, lines[verb]):
            if error := error_of(validator, {**value, 'later_field': 1}):
                invalid.add(f'{verb}: {error}: {list(value)}')
            elif '$schema' not in value and (error := error_of(exact, value)):
                undescribed.add(f'{verb}: {error}: {list(value)}')
            if value and validator.is_valid({key: [[]] for key in value}):
                lax.add(verb)
    check('the schemas accept them, also with a further field', sorted(invalid))
    check('they describe every field that is printed', sorted(undescribed))
    check('they refuse the same fields with another type', sorted(lax))


def main(parts):
    names = ployzctl('schema', '--json-schema').stdout.splitlines()
    schemas = {name: schema_of(name) for name in names}
    documents = {name: schemas.pop(name) for name in ('manifest', 'x-ployz', 'verbs')}
    meta = Draft7Validator(Draft7Validator.META_SCHEMA)
    check('the installed schemas are valid draft-07',
          [f'{name}: {error}' for name, schema in documents.items() if (error := error_of(meta, schema))])
    check('every reference has a definition', [f'{name}: {target}' for name, schema in {**documents, **schemas}.items()
                                               for target in re.findall(r'"\$ref": "#/definitions/(.*?)"', json.dumps(schema))
                                               if target not in schema['definitions']])
    every = documents['verbs']['definitions']
    check('`verbs` has the schema of each verb', [verb for verb, schema in schemas.items() if not (
        every['ployzctl-' + verb.replace(' ', '-')] == {'anyOf': schema['anyOf']} and schema['definitions'].items() <= every.items())])
    if 'inputs' in parts:
        manifest = Draft7Validator(documents['manifest'])
        test_examples(manifest)
        test_recorded(manifest)
        test_forms(manifest)
        test_compose(Draft7Validator(documents['x-ployz']))
    if 'outputs' in parts:
        test_outputs(schemas)
    print(f'1..{len(results)}')
    return 0 if all(results) else 1


sys.exit(main(sys.argv[1:] or ['inputs', 'outputs']))
