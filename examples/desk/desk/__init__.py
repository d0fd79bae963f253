"""Loads the Celery application with Django, so that the views can queue tasks."""
from .celery import app as celery_app

__all__ = ["celery_app"]
