"""What a person reads on the status page."""


def verdict(browser):
    """Its colour, its headline, and its sentences."""
    return browser.value("[at('state').className, ...[...at('state').children].map(each => each.innerText)]")


def rows(browser, table):
    """The rows of the table with that id, each as its cells by their columns."""
    return browser.value(f"""[...at({table!r}).querySelectorAll('tbody tr')].map(row =>
        Object.fromEntries([...row.cells].map(cell => [cell.dataset.name, cell.textContent])))""")
