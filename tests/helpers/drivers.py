"""The services whose handlers can run any SQL statement, grouped by their database driver."""
ALCHEMY = ("flask-sqlalchemy", "fastapi-psycopg2", "fastapi-asyncpg")
PSYCOPG = ("flask-psycopg2", "flask-psycopg")
PDO = ("php-native", "php-emulated", "php-symfony")
NODE = ("node-pg", "orm-knex", "orm-sequelize")
# These guard the transaction only if an option asks for it.
OPTIONAL_GUARD = (*PDO, "go-pq")
ALL = (*ALCHEMY, *PSYCOPG, *PDO, *NODE, "django-plain", "java-jdbc", "go-pq")

# A statement for such a handler: it makes one more charge.
INSERT = "INSERT INTO charges (amount) VALUES (1)"
