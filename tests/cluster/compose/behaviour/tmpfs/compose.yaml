# Two tmpfs volumes, one of them on a directory of the image, and the key `tmpfs`. All are empty at every start.
services:
  web:
    image: box:1
    restart: always
    command: [sh, -c, 'echo v1 | tee -a /data/starts >>/scratch/starts; exec serve']
    volumes: ["memory:/data", "new:/new"]
    tmpfs: ["/scratch:size=2m,mode=1770"]
    ports: ["8019:8080"]
volumes:
  memory: {driver_opts: {type: tmpfs, device: tmpfs, o: "size=4m,uid=1000"}}
  new: {driver_opts: {type: tmpfs, device: tmpfs, o: "mode=750"}}
