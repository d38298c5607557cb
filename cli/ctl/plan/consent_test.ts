// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, rejects, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { ChangePlanSchema } from "../../../proto/gen/batuta/change_set_pb.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { type ConsentOptions, obtainConsent } from "./consent.ts";

Deno.test("without a terminal, a loss is shown and needs a flag, and a reboot needs none", async () => {
  using cleanup = new DisposableStack();
  let shown = "";
  cleanup.adopt(console.error, (original) => void (console.error = original));
  console.error = (text: string) => void (shown += text);
  const variable = "BATUTA_TERMINAL_PROMPT";
  cleanup.adopt(Deno.env.get(variable) ?? "", (original) => Deno.env.set(variable, original));
  Deno.env.set(variable, "0");
  const obtain = (weight: Weight, options: ConsentOptions = {}): Promise<void> => {
    shown = "";
    const plan = create(ChangePlanSchema, { preview: { actions: [{ weight, text: "Acts." }] } });
    return obtainConsent(plan, { question: "Apply?", approved: new Set() }, options);
  };

  await obtain(Weight.REBOOTS);
  strictEqual(shown, "");
  await rejects(obtain(Weight.DATA_LOSS), /pass --allow-wipe/);
  match(shown, /\[DATA LOSS\] Acts/);
  for (const options of [{ allowWipe: true }, { yes: true }]) {
    await obtain(Weight.DATA_LOSS, options);
    match(shown, /\[DATA LOSS\] Acts/);
  }
});
