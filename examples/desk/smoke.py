"""Signs in to the server in this container, and reads the tickets. A rehearsal runs it."""
import os
from http.cookiejar import CookieJar
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, build_opener

SITE = "http://127.0.0.1:8000"

cookies = CookieJar()
browser = build_opener(HTTPCookieProcessor(cookies))
browser.open(SITE)
token = next(cookie.value for cookie in cookies if cookie.name == "csrftoken")
form = urlencode({"csrfmiddlewaretoken": token, "password": os.environ["DESK_PASSWORD"]})
page = browser.open(SITE, form.encode())  # raises an error for a status from 400
if page.url != f"{SITE}/tickets":
    raise SystemExit("the password was refused")
