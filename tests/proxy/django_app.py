"""A Django site with sessions and protection against CSRF: django_app.py PORT NAME MOUNT. It knows nothing of nodes."""

import sys

import django
from django.conf import settings
from django.core.management import call_command
from django.http import HttpResponse, JsonResponse
from django.middleware.csrf import get_token
from django.shortcuts import redirect
from django.urls import path

PORT, NAME, MOUNT = sys.argv[1:]
settings.configure(
    SECRET_KEY="test", ALLOWED_HOSTS=["127.0.0.1"], ROOT_URLCONF=__name__, INSTALLED_APPS=["django.contrib.sessions"],
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware", "django.middleware.csrf.CsrfViewMiddleware"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{MOUNT}/app.db",
                           "OPTIONS": {"timeout": 1000}}})


def migrate(_):
    call_command("migrate", verbosity=0)
    return HttpResponse()


def basket(request):
    items = request.session.get("items", [])
    if request.method == "POST":
        request.session["items"] = [*items, request.POST["item"]]
        return redirect("/basket")
    return JsonResponse({"node": NAME, "items": items, "token": get_token(request)})


urlpatterns = [path("migrate", migrate), path("basket", basket)]
django.setup()
from django.core.servers.basehttp import get_internal_wsgi_application, run
run("127.0.0.1", int(PORT), get_internal_wsgi_application(), threading=True)
