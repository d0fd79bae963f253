# A single container with SQLite, which sends new notes to the open pages over a WebSocket.
services:
  web:
    build: app
    restart: unless-stopped
    stop_grace_period: 45s
    ports: ["80:8000"]
    environment:
      JOURNAL_MODE: delete
    volumes:
      - data:/data

volumes:
  data:
