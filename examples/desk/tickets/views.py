"""The pages of the help desk."""
from functools import wraps

from django.conf import settings
from django.forms import modelform_factory
from django.http import FileResponse, HttpResponse, JsonResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.utils.crypto import constant_time_compare

from .models import Ticket
from .tasks import make_preview

TicketForm = modelform_factory(Ticket, fields=["subject", "attachment"])


def signed_in(view):
    @wraps(view)
    def guarded(request, **arguments):
        if request.get_signed_cookie("staff", default=None, salt=settings.DESK_PASSWORD) is None:
            return redirect("index")
        return view(request, **arguments)

    return guarded


def index(request):
    if not constant_time_compare(request.POST.get("password", ""), settings.DESK_PASSWORD):
        return render(request, "index.html", {"refused": request.method == "POST"})
    response = redirect("tickets")
    response.set_signed_cookie("staff", "yes", salt=settings.DESK_PASSWORD, httponly=True, samesite="Lax")
    return response


@signed_in
def tickets(request):
    form = TicketForm(request.POST or None, request.FILES or None)
    if form.is_valid():
        make_preview.delay(form.save().id)
        return redirect("tickets")
    return render(request, "tickets.html", {"form": form, "tickets": Ticket.objects.order_by("-id")[:20]})


@signed_in
def attachment(request, ticket_id):
    return FileResponse(get_object_or_404(Ticket, id=ticket_id).attachment.open(), as_attachment=True)


@signed_in
def export(request):
    return JsonResponse({"tickets": list(Ticket.objects.values())})


def health(request):
    Ticket.objects.exists()  # fails without the database
    return HttpResponse("ok")
