"""The pages of the help desk."""
from django.forms import modelform_factory
from django.http import FileResponse, HttpResponse, JsonResponse
from django.shortcuts import get_object_or_404, redirect, render

from .models import Ticket
from .tasks import make_preview

TicketForm = modelform_factory(Ticket, fields=["subject", "attachment"])


def index(request):
    form = TicketForm(request.POST or None, request.FILES or None)
    if form.is_valid():
        make_preview.delay(form.save().id)
        return redirect("index")
    return render(request, "index.html", {"form": form, "tickets": Ticket.objects.order_by("-id")[:20]})


def attachment(request, ticket_id):
    return FileResponse(get_object_or_404(Ticket, id=ticket_id).attachment.open(), as_attachment=True)


def export(request):
    return JsonResponse({"tickets": list(Ticket.objects.values())})


def health(request):
    Ticket.objects.exists()  # fails without the database
    return HttpResponse("ok")
