"""Flask, Django or FastAPI under compression, CORS and a login by session. test_middleware.py describes the routes."""
import os

ORIGIN, PORT, PADDING = "https://shop.example", int(os.environ["PORT"]), "x" * 2000


def flask():
    from flask import Flask, session
    from flask_compress import Compress
    from flask_cors import CORS
    from flask_login import LoginManager, UserMixin, login_required, login_user
    from flask_sqlalchemy import SQLAlchemy
    from idem_transaction.flask import exactly_once
    from models import Charge
    from sqlalchemy import text

    app = Flask(__name__)
    app.config.update(SECRET_KEY="test", SQLALCHEMY_DATABASE_URI="postgresql://")
    db = SQLAlchemy(app)
    Compress(app)
    CORS(app, origins=ORIGIN, supports_credentials=True)

    class User(UserMixin):
        id = "alice"

    LoginManager(app).user_loader(lambda _: db.session.execute(text("SELECT 1")).scalar() and User())

    @app.post("/login")
    def login():
        return str(login_user(User()))

    @app.post("/charges")
    @login_required
    @exactly_once(db.session)
    def charge():
        db.session.add(Charge(amount=10))
        session["charged"] = True
        return {"padding": PADDING}, 201

    app.run("127.0.0.1", PORT)


def django():
    from wsgiref.simple_server import make_server

    from django.conf import settings
    from django.core.wsgi import get_wsgi_application

    settings.configure(
        ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="test", LOGGING_CONFIG=None,
        CORS_ALLOWED_ORIGINS=[ORIGIN], CORS_ALLOW_CREDENTIALS=True, SESSION_ENGINE="django.contrib.sessions.backends.signed_cookies",
        MIDDLEWARE=["django.middleware.security.SecurityMiddleware", "django.middleware.gzip.GZipMiddleware",
                    "django.contrib.sessions.middleware.SessionMiddleware", "corsheaders.middleware.CorsMiddleware",
                    "django.middleware.common.CommonMiddleware"],
        REST_FRAMEWORK={"UNAUTHENTICATED_USER": None, "DEFAULT_AUTHENTICATION_CLASSES": []},
        DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "ATOMIC_REQUESTS": True}})
    application = get_wsgi_application()

    from django.db import connection
    from django.http import HttpResponse
    from django.urls import path
    from idem_transaction.django import exactly_once
    from rest_framework.permissions import BasePermission
    from rest_framework.response import Response
    from rest_framework.views import APIView

    def login(request):
        request.session["user"] = "alice"
        return HttpResponse()

    class SignedIn(BasePermission):
        def has_permission(self, request, view):
            return "user" in request.session

    class Charges(APIView):
        permission_classes = [SignedIn]

        @exactly_once()
        def post(self, request):
            connection.cursor().execute("INSERT INTO charges (amount) VALUES (10)")
            request.session["charged"] = True
            return Response({"padding": PADDING}, status=201)

    globals()["urlpatterns"] = [path("login", login), path("charges", Charges.as_view())]
    make_server("127.0.0.1", PORT, application).serve_forever()


def fastapi():
    import anyio
    import uvicorn
    from fastapi import APIRouter, Depends, FastAPI, HTTPException, Request
    from fastapi.middleware.cors import CORSMiddleware
    from fastapi.middleware.gzip import GZipMiddleware
    from idem_transaction.fastapi import exactly_once, transaction
    from models import Charge
    from sqlalchemy import create_engine, text
    from sqlalchemy.orm import sessionmaker
    from starlette.middleware.sessions import SessionMiddleware

    app = FastAPI()
    app.add_middleware(SessionMiddleware, secret_key="test")
    app.add_middleware(GZipMiddleware)
    app.add_middleware(CORSMiddleware, allow_origins=[ORIGIN], allow_credentials=True)
    sessions = sessionmaker(create_engine("postgresql://"))
    arrived = []

    @app.middleware("http")
    async def let_in_together(request, proceed):
        arrived.append(request)
        while len(arrived) < int(request.query_params.get("together", 0)):
            await anyio.sleep(0.01)
        return await proceed(request)

    def get_db():
        with sessions() as db:
            yield db

    def user(request: Request, db=Depends(get_db)):
        if "user" not in request.session:
            raise HTTPException(401)
        return db.execute(text("SELECT 'alice'")).scalar()

    @app.post("/login")
    def login(request: Request):
        arrived.clear()
        request.session["user"] = "alice"

    router = APIRouter(route_class=exactly_once(sessions))

    @router.post("/charges", status_code=201)
    def charge(request: Request, _=Depends(user), db=Depends(transaction)):
        db.add(Charge(amount=10))
        request.session["charged"] = True
        return {"padding": PADDING}

    app.include_router(router)
    uvicorn.run(app, host="127.0.0.1", port=PORT)


{"flask": flask, "django": django, "fastapi": fastapi}[os.environ["VARIANT"]]()
