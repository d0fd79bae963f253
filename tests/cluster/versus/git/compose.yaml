# A Git server with OpenSSH's defaults, and gunicorn. The server's web port has a route of its own, as in the tutorial.
services:
  web:
    build: app
    restart: always
    ports: ["80:8000"]
    volumes:
      - notes:/notes

  git:
    build: {context: app, dockerfile: Dockerfile.git}
    restart: always
    environment: [DEVELOPER_KEY]
    ports: ["3000:3000", "2222:22"]
    volumes:
      - git:/git
    x-ployz:
      routes: [{http: {port: 3000, hosts: [git.test]}}]

volumes:
  git:
  notes:
