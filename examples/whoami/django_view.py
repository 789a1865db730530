"""Tells Idem who is signed in. See docs/gateway/callers.md.

Add to urlpatterns: path("whoami", whoami)
"""
from django.http import HttpRequest, HttpResponse


def whoami(request: HttpRequest) -> HttpResponse:
    if not request.user.is_authenticated:
        return HttpResponse(status=401)
    return HttpResponse(headers={"X-Account": str(request.user.pk)})
