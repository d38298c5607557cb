// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, throws } from "node:assert/strict";
import { labelsMatch } from "../../lib/cosi/state/label_query.ts";
import { readLabelEdits } from "./labels.ts";
import { readSelector } from "./usage.ts";

Deno.test("quotes are no part of a label, and -l refuses them", () => {
  deepStrictEqual([...readLabelEdits(['room="hall 2"', 'bay=3.5"'])], [["room", "hall 2"], [
    "bay",
    '3.5"',
  ]]);
  throws(() => readSelector('room!="hall 2"'), /write hall 2 instead of "hall 2"/);
  ok(labelsMatch([readSelector('room=hall 2,bay=3.5"')], { room: "hall 2", bay: '3.5"' }));
});
