"""An option inside another's value is refused wherever a store's URI is read."""
import pytest

from harness.idem import idem

FIX = 'write "?" before the first option, and "&" before each other one'
MISTAKES = [
    ("redis://127.0.0.1:1?prefix=shop:?key_file=/k", "key_file"),
    ("redis://127.0.0.1:1?prefix=shop:key_file=/k", "key_file"),
    ("redis://127.0.0.1:1?prefix=shop:,timeout=2s", "timeout"),
    ("redis://127.0.0.1:1?timeout=2s?prefix=shop:", "prefix"),
    ("redis+sentinel://127.0.0.1:1/main&wait_replicas=1,100", "wait_replicas"),
    ("unix:/nowhere/socket?prefix=a;db=3", "db"),
    ("postgres://127.0.0.1:1/app?application_name=a?key_file=/k", "key_file"),
    ("postgres://127.0.0.1:1/app&schema=keys", "schema"),
    ("lmdb:DIR/keys&size=1g", "size"),
    ("lmdb:DIR/keys?key_file=/k?sync=process", "sync"),
    ("memory:?size=8m?key_file=/k", "key_file"),
]


@pytest.mark.parametrize("uri, option", MISTAKES)
def test_nginx_and_the_commands_name_the_option_and_the_fix(guarded, tmp_path, uri, option):
    uri = uri.replace("DIR", str(tmp_path))
    exit_code, said = guarded(http=f'idempotency_store keys "{uri}";', run=False).test()
    assert exit_code != 0 and f"the option {option} " in said and FIX in said
    for words in (["init", uri], ["doctor", uri], ["list", "--store", uri],
                  ["serve", "--upstream", "http://127.0.0.1:1", "--store", uri, "--check"]):
        idem(*words, code=None)
        assert idem.code != 0 and f"the option {option} " in idem.said, words
    assert not list(tmp_path.glob("keys*"))


def test_an_option_after_the_uri_is_checked_too(guarded):
    exit_code, said = guarded(http="idempotency_store keys memory: size=8m?key_file=/k;", run=False).test()
    assert exit_code != 0 and FIX in said


@pytest.mark.parametrize("options", ["prefix=shop:db=1:", "prefix=shop:?key_file%3D/k", "password=a?db=1", "prefix=a&db=1"])
def test_a_value_that_only_resembles_an_option_is_accepted(guarded, options):
    assert guarded(http=f'idempotency_store keys "redis://127.0.0.1:1?{options}";', run=False).test()[0] == 0


@pytest.mark.parametrize("uri", ["redis://127.0.0.1:1?prefix=app=shop,host=a,size=1:", "lmdb:DIR/app=shop,user=a,db=1"])
def test_the_option_of_another_kind_of_store_is_only_text(guarded, tmp_path, uri):
    uri = uri.replace("DIR", str(tmp_path))
    exit_code, said = guarded(http=f'idempotency_store keys "{uri}";', run=False).test()
    assert exit_code == 0, said
    idem("init", uri, code=None)
    assert FIX not in idem.said
