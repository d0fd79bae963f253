FROM versus-python:1
WORKDIR /app
COPY . .
CMD ["gunicorn", "--bind", "0.0.0.0:8000", "--threads", "200", "web:application"]
