"""The file in which the demo passes its trace to the agents."""

from rackstream.oracle.recordings.files import load_trace, save_parsed


def test_parsed_trace__saved_and_loaded__equals_the_table(tmp_path):
    table = tmp_path / "gpus.csv"
    rows = ["time,gpu,value", "0,é,1", "60,é,0.5", "60,é,0.5", "120,é,", "0,single,1"]
    table.write_text("\n".join(rows) + "\n", encoding="utf-8")
    trace = load_trace(table)

    assert load_trace(save_parsed(trace, tmp_path)) == trace
    assert trace.left_out == ("single",)
    assert trace.doubts
