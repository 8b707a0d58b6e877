from django.contrib.auth.models import Group
from django.http import HttpResponse
from django.urls import path
from django.views.decorators.csrf import csrf_exempt


@csrf_exempt
def add(_, name):
    Group.objects.create(name=name)
    return HttpResponse(status=201)


urlpatterns = [path("notes/<name>", add)]
