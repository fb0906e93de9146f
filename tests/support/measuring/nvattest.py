"""A simulated `nvattest collect-evidence`: `nvattest.py FAMILY PDI… --nonce HEX`."""

import json
import sys

from rackstream.oracle.recordings.simulated_chips import entry_of, simulated_evidence

if __name__ == "__main__":
    _, family, *pdis, _, nonce = sys.argv
    entries = [entry_of(simulated_evidence(family, pdi, bytes.fromhex(nonce))) for pdi in pdis]
    print(json.dumps({"evidences": entries, "result_code": 0, "result_message": "Ok"}))
