FROM ployz-django:1
ENV PYTHONUNBUFFERED=1 DJANGO_SETTINGS_MODULE=desk.settings
RUN install -d -o app -g app /uploads
WORKDIR /app
USER app
CMD ["gunicorn", "--bind", "0.0.0.0:8000", "--workers", "2", "desk.wsgi"]
COPY . .
