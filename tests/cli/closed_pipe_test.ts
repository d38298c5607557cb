// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { batutaCommand } from "../support/program.ts";

for (const line of ["--help", "ctl rollout pause --help", "soulctl --help"]) {
  Deno.test(`"${line}" ends quietly when its reader, such as head, has ended`, async () => {
    const args = line.split(" ");
    const child = batutaCommand({ args, stdout: "piped", stderr: "piped" }).spawn();
    await child.stdout.cancel();
    const [{ code }, errors] = await Promise.all([child.status, new Response(child.stderr).text()]);
    deepStrictEqual({ code, errors }, { code: 0, errors: "" });
  });
}
