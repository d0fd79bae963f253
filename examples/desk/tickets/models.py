"""The tables of the help desk."""
from django.db import models


class Ticket(models.Model):
    subject = models.CharField(max_length=200)
    attachment = models.FileField()
    preview = models.TextField(null=True)  # null until the worker has read the attachment
