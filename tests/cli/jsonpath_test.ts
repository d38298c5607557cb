// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// The expected output of the JSONPath cases is that of the real kubectl.

import { strictEqual } from "node:assert/strict";
import { CASES, DOCUMENT } from "../../lib/lang/testing_jsonpath.ts";
import { hasProgram } from "../support/lab_server.ts";

Deno.test({
  name: "kubectl agrees with the JSONPath cases",
  ignore: !hasProgram("kubectl", "--help"),
  async fn(test) {
    await using cleanup = new AsyncDisposableStack();
    const home = await Deno.makeTempDir();
    cleanup.defer(() => Deno.remove(home, { recursive: true }));
    await Deno.writeTextFile(`${home}/in.json`, JSON.stringify(DOCUMENT));
    // With --local, kubectl calls no server.
    const args = ["patch", "--local", "-f", `${home}/in.json`, "--type=merge", "-p", "{}"];
    for (const [template, expected] of Object.entries(CASES)) {
      await test.step(template, async () => {
        const { success, stdout } = await new Deno.Command("kubectl", {
          args: [...args, "-o", `jsonpath=${template}`],
          env: { HOME: home, KUBECONFIG: `${home}/none` },
        }).output();
        strictEqual(success ? new TextDecoder().decode(stdout) : undefined, expected);
      });
    }
  },
});
