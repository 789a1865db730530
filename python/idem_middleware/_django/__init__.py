"""Django's guard and its recorder, also for REST framework and django-ninja."""

import django

if django.VERSION < (5, 2):
    raise ImportError(
        f"idem: the package needs Django 5.2 or later, but this is {django.get_version()}."
    )
