FROM versus-python:1
WORKDIR /app
COPY . .
CMD ["gunicorn", "--bind", "0.0.0.0:8000", "--workers", "2", "web:application"]
