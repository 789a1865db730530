"""What the examples of docs/packages/python-jobs.md and docs/guides/jobs.md leave to their reader."""

import os
import pathlib
import runpy

import sqlalchemy
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column, sessionmaker

MANUAL = runpy.run_path(str(pathlib.Path(__file__).parents[2] / "e2e/harness/manual.py"))
RECIPES = MANUAL["find_recipes"]("python")


class Base(DeclarativeBase):
    pass


class Booking(Base):
    __tablename__ = os.environ["TABLE"]
    id: Mapped[int] = mapped_column(primary_key=True)
    order: Mapped[int]


engine = sqlalchemy.create_engine(os.environ["DATABASE"])
Session = sessionmaker(engine)


def list_orders():
    with Session() as db:
        return sorted(db.scalars(sqlalchemy.select(Booking.order)))


def follow(recipe, **names):
    """Runs an example, and returns its variables."""
    names.update(Session=Session, Booking=Booking, __name__="recipe")
    exec(RECIPES[recipe], names)
    return names
