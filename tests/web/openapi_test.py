"""The schemas of the status in lib/web/openapi.json are those that follow from the records' lists of fields.

With -write, this updates the file. LITEFS_OPENAPI_SCHEMAS names the program that prints the schemas."""

import json
import os
import subprocess
import sys

from support.case import Case, main
from support.node import TOP

FILE = TOP / "lib/web/openapi.json"
PROGRAM = os.environ.get("LITEFS_OPENAPI_SCHEMAS", TOP / "build/tests/web/openapi_schemas")


def updated_text():
    document = json.loads(FILE.read_text())
    printed = json.loads(subprocess.run([PROGRAM], check=True, capture_output=True).stdout)
    schemas = document["components"]["schemas"]
    schemas.update(printed["schemas"])
    for key in printed["keys_in_overview"]:
        schemas["Overview"]["properties"].setdefault(key, {"$ref": f"#/components/schemas/Status/properties/{key}"})
    return json.dumps(document, indent=2, ensure_ascii=False) + "\n"


class OpenApi(Case):
    def test_the_file_is_up_to_date(self):
        self.assertTrue(FILE.read_text() == updated_text(), "run python3 tests/web/openapi_test.py -write")


if sys.argv[1:] == ["-write"]:
    FILE.write_text(updated_text())
else:
    main()
