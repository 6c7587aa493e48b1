"""Files of items as editors, shells and other programs write them."""

import json

import pytest

from slimjobs.deploy.cli.jobs.run.items_file import read_items
from slimjobs.deploy.exits import CommandError

ITEMS = [{"Args": ["é a"]}, {"Args": ["1.10"]}]


def read(tmp_path, content, name="items", parameters=()):
    (tmp_path / name).write_bytes(content.encode() if isinstance(content, str) else content)
    return read_items([str(tmp_path / name)], lambda: parameters)


@pytest.mark.parametrize(
    ("content", "lines"),
    [
        ("é a\n1.10", [1, 2]),
        ("\ufeff\r\n é a\t\r\n\r\n\ufeff1.10\r\n\x1a", [2, 4]),
        ("é a\r1.10\r", [1, 2]),
        ("é a\r\n1.10\r\n".encode("utf-16"), [1, 2]),
        ('# two\n{"Args": ["é a"]},\n\n{"Args": [1.10]} // last', [2, 4]),
        (json.dumps(ITEMS), [1, 1]),
        ('["é a", 1.10]', [1, 1]),
        ('[["é a"], [1.10]]', [1, 1]),
        (json.dumps(ITEMS, indent=2), [2, 7]),
        ("\n".join(json.dumps(each, indent=2) for each in ITEMS), [1, 6]),
    ],
)
def test_forms_give_the_same_items(tmp_path, content, lines):
    file = read(tmp_path, content)
    assert file == (ITEMS, [f"{tmp_path}/items, line {line}" for line in lines])


def test_text_is_literal(tmp_path, capfd):
    lines = ["[1] a, b", "{3f2504e0-4f89}", "[::1]:80", "#7", "--all", '"a b" c', r"C:\new", "a\u2028b", "007"]
    assert read(tmp_path, "\n".join(lines)).items == [{"Args": [line]} for line in lines]
    assert capfd.readouterr().err == ""


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (" \n", "has none"),
        ("a\n" * 10_001, "1 to 10,000 items"),
        ("a\né".encode("cp1252"), "line 2 is not valid UTF-8"),
        ("a\0b\0", "NUL"),
        ('Title\n{"Args": []}', "line 1, column 1"),
        ("{'Args': []}", "invalid JSON"),
        ("{Args: []}", "invalid JSON"),
        ('{}\n{"Args": ["a', "line 2, column 11"),
        ("[{}, {},", "not closed"),
        ('["a", "b"]\n["c", "d"]', "each item is an object"),
        ("[\n101, 102", "not closed"),
        ("[" + "1," * 10_000 + "1]", "1 to 10,000 items"),
        (b"PK\x03\x04\x14\x00\xff", "workbook"),
        ('{"Args": [], "Args": []}', "twice"),
        ('{"Args": ' + "[" * 100_000, "line 1"),
    ],
    ids=lambda value: repr(value)[:30],
)
def test_unusable_file_is_explained(tmp_path, content, message):
    with pytest.raises(CommandError, match=message):
        read(tmp_path, content)


@pytest.mark.parametrize(
    "content",
    [
        '[7,"small"]\n[8,"large"]\n',
        '[7,"small"]\r\n[8,"lar',
        "[7,1]\n[8,2]\n",
        "[7]\n[8]",
        "[true,null]\n[false,1.5]",
        '[-1.5, null, "a"],\n[2, null, "b"],',
        "[[1,2],3]\n[[4],5]",
        '[7,{"a":1}]\n[8,{"a":2}]',
    ],
)
def test_array_on_each_line_is_refused_with_a_remedy(tmp_path, content):
    with pytest.raises(CommandError, match=r"line 2, column 1: .* end the filter with `\| \{Args: \.\}`"):
        read(tmp_path, content)


def test_single_row_of_jq_is_refused_unless_the_file_is_named_as_json(tmp_path):
    with pytest.raises(CommandError, match=r"one item or 2.* end the filter with `\| \{Args: \.\}`"):
        read(tmp_path, '[7,"small"]\n')
    assert len(read(tmp_path, '[7,"small"]\n', "items.json").items) == 2


@pytest.mark.parametrize("content", ["[7, 'small']\n[8, 'large']", 'Photos\n[7,"small"]'])
def test_rows_that_are_not_quite_json_are_refused(tmp_path, content):
    with pytest.raises(CommandError, match="line 1"):
        read(tmp_path, content)


@pytest.mark.parametrize(
    ("name", "content"), [("items", "---\n- a\n- b"), ("items", "# all\nphotos:\n  - Args: [a]"), ("items.yml", "a: 1")]
)
def test_yaml_is_refused(tmp_path, name, content):
    with pytest.raises(CommandError, match="not read as YAML"):
        read(tmp_path, content, name)


def test_quoted_lines_stay_text_with_a_warning(tmp_path, capfd):
    assert read(tmp_path, '"a"\n"b"').items == [{"Args": ['"a"']}, {"Args": ['"b"']}]
    assert "with jq, add the option -r" in capfd.readouterr().err


@pytest.mark.parametrize("content", ["[101, 102, 103]\n", "[101,\n102,103]", "[\n  101,\n  102,\n  103\n]"])
def test_array_of_numbers_has_an_item_for_each(tmp_path, content):
    assert read(tmp_path, content).items == [{"Args": [101]}, {"Args": [102]}, {"Args": [103]}]


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        ("[0,100)\n[100,200)", "line 1, column 7"),
        ("[0,100)\n[100,200]", "line 1, column 7"),
        ("[101, 102", "not closed"),
        ("[007, 008]", "quotes around the value"),
        ("[[1st page]]", "invalid JSON"),
    ],
)
def test_invalid_array_of_numbers_is_text_unless_the_name_says_json(tmp_path, capfd, content, problem):
    assert read(tmp_path, content).items == [{"Args": [line]} for line in content.split("\n")]
    out, err = capfd.readouterr()
    assert (out, err.count("\n"), problem in err) == ("", 1, True)
    with pytest.raises(CommandError, match=problem):
        read(tmp_path, content, "items.json")


@pytest.mark.parametrize("name", ["items.CSV", "items.tsv"])
@pytest.mark.parametrize(
    "content",
    [
        'ID,CITY\n007,"Orléans, FR"\n1.10,\n',
        "\ufeffID;CITY;\r\n007;Orléans, FR;\r\n;;\r\n1.10;;\r\n",
        "ID\tCITY\r\n007\tOrléans, FR\r\n1.10\t\r\n".encode("utf-16"),
        'sep=;\r"ID";"CITY"\r"007";"Orléans, FR"\r"1.10";""',
        ',,\n,ID, CITY\n,007 , "Orléans, FR"\n\ufeff,ID,CITY\n,1.10,',
    ],
)
def test_columns_become_parameters(tmp_path, capfd, content, name):
    rows = [{"ID": "007", "CITY": "Orléans, FR"}, {"ID": "1.10"}]
    assert read(tmp_path, content, name).items == [{"Parameters": row} for row in rows]
    assert capfd.readouterr().err == ""


def test_cell_may_span_lines_and_a_short_row_is_named(tmp_path, capfd):
    items, places = read(tmp_path, 'A,B\r\n1,"x\r\n""y"""\r\nTotal\r\n', "items.csv")
    assert items[0] == {"Parameters": {"A": "1", "B": 'x\n"y"'}}
    assert places[1].endswith("line 4")
    assert "line 4 has fewer columns" in capfd.readouterr().err


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("", "has none"),
        ("ID\n", "has none"),
        ("101\n102\n", "'101' in line 1 cannot be a parameter"),
        ("Customers,\nID,CITY\n1,Lyon\n", "line 2 has a value in a column that line 1 does not name"),
        ("NAME\nStone, Ada\n", "needs double quotes"),
        ("ID,ID\n1,2\n", "'ID' twice"),
        ('ID\n1\n"2\n3\n', "line 3 cannot be read"),
        ("ID\né".encode("cp1252"), "CSV UTF-8"),
    ],
)
def test_unusable_table_is_explained(tmp_path, content, message):
    with pytest.raises(CommandError, match=message):
        read(tmp_path, content, "items.csv")


@pytest.mark.parametrize("content", ["id\tcity\n1\tLyon", "id,city\n1,Lyon", "NAME   AGE\nweb    3d", "id\n----\n1"])
def test_text_that_looks_like_a_table_gets_a_warning(tmp_path, capfd, content):
    assert read(tmp_path, content, "Book1.txt").items == [{"Args": [line]} for line in content.split("\n")]
    assert "looks like a table" in capfd.readouterr().err


@pytest.mark.parametrize(
    ("header", "parameters", "sent"),
    [
        ("Id,city", "ID CITY ZIP", "ID CITY"),
        ("id,Our notes", "ID", "ID"),
        ("ID,CTIY", "ID CITY", "ID CTIY"),
        ("Id,CITY", "ID id CITY", "Id CITY"),
        ("Id,id", "ID", "Id id"),
        ("ID,CITY", "", "ID CITY"),
    ],
)
def test_header_is_adapted_only_without_doubt(tmp_path, capfd, header, parameters, sent):
    items = read(tmp_path, f"{header}\n1,2\n{header}\n", "items.csv", parameters.split()).items
    assert items == [{"Parameters": dict(zip(sent.split(), "12", strict=False))}]
    assert ("left out" in capfd.readouterr().err) == (sent == "ID")


def test_row_with_only_a_remark_does_not_run_with_the_defaults(tmp_path):
    with pytest.raises(CommandError, match="line 3 has values only in columns that are left out"):
        read(tmp_path, "ID,Notes\n1,\n,checked\n", "items.csv", ["ID"])


def test_tsv_needs_no_quoting(tmp_path):
    items = read(tmp_path, 'A\tB\n"Blue Fox" Bakery\t"3"\n', "items.tsv").items
    assert items == [{"Parameters": {"A": '"Blue Fox" Bakery', "B": '"3"'}}]
    for cut_off in ('"A"\t"B"\n"1"\t"2', 'A\tB\n1\t"two\nlines'):
        with pytest.raises(CommandError, match="check its double quotes"):
            read(tmp_path, cut_off, "items.tsv")


@pytest.mark.parametrize(
    ("name", "content", "words"),
    [
        ("items", "-a\n-1\ntotal.csv", ""),
        ("items", "3 a\n4 b\n7 total", "line 3 looks like a row of totals"),
        ("items.csv", "A,N\na,3\nb,4\nGrand Total,7\n,\n", "line 4 looks like a row of totals"),
        ("items.csv", "A;N\na;0,1\nb;0,2\n;0,3", "line 4 looks like a row of totals"),
        ("items.csv", "A,N\nsum,1\nmax,2\nsum,3", ""),
    ],
)
def test_doubtful_items_are_kept_with_a_warning(tmp_path, capfd, name, content, words):
    assert len(read(tmp_path, content, name).items) == 3
    err = capfd.readouterr().err
    assert words in err if words else not err
