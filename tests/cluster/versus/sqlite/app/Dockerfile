FROM versus-python:1
WORKDIR /app
COPY . .
CMD ["python", "web.py"]
