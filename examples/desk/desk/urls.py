"""The paths of the site."""
from django.urls import path

from tickets import views

urlpatterns = [
    path("", views.index, name="index"),
    path("tickets", views.tickets, name="tickets"),
    path("tickets/<int:ticket_id>/attachment", views.attachment, name="attachment"),
    path("tickets.json", views.export),
    path("health", views.health),
]
