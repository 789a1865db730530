"""The work of the shops that use SQLAlchemy."""

from shop import ORDER, SELL, issue_ticket
from sqlalchemy import text
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column


class Base(DeclarativeBase):
    pass


class User(Base):
    __tablename__ = "users"
    id: Mapped[int] = mapped_column(primary_key=True)
    credits: Mapped[int]


def place_order(db, user, kind):
    user.credits -= 1
    db.execute(text(ORDER % user.id))
    if kind == "failed":
        raise RuntimeError("as asked")
    return {"credits": user.credits}


def sell_seat(db, seat, user):
    return issue_ticket(db.execute(text(SELL.format(seat=seat, user=user))).rowcount)
