"""The table of the services that use SQLAlchemy."""
from sqlalchemy import BigInteger, Column
from sqlalchemy.orm import declarative_base


class Charge(declarative_base()):
    __tablename__ = "charges"
    id = Column(BigInteger, primary_key=True)
    amount = Column(BigInteger)
