"""The tasks of the worker. A task can run twice, so each is safe to repeat."""
from celery import shared_task

from .models import Ticket


@shared_task
def make_preview(ticket_id):
    ticket = Ticket.objects.get(id=ticket_id)
    with ticket.attachment.open() as file:
        line = file.readline(200).decode(errors="replace")
    ticket.preview = "".join(filter(str.isprintable, line))
    ticket.save(update_fields=["preview"])
