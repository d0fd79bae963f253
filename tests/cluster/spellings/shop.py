"""A Django application with a page at and below /admin, in any letter case. Usage: shop.py ADDRESS PORT"""
import sys
from wsgiref.simple_server import make_server

from django.conf import settings  # type: ignore
from django.core.wsgi import get_wsgi_application  # type: ignore
from django.http import HttpResponse  # type: ignore
from django.urls import re_path  # type: ignore

urlpatterns = [
    re_path(r'^/*[Aa][Dd][Mm][Ii][Nn](?:/|$)', lambda _: HttpResponse('customers')),
    re_path('', lambda _: HttpResponse('open')),
]
settings.configure(ALLOWED_HOSTS=['*'], ROOT_URLCONF=__name__, SECRET_KEY='test')
make_server(sys.argv[1], int(sys.argv[2]), get_wsgi_application()).serve_forever()
