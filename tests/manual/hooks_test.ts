// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests the manual's hooks. The commands of the silence run against a real Alertmanager.

import { deepStrictEqual, ok } from "node:assert/strict";
import { type Hook, readHooks } from "../../controllers/safety/guards/hook_syntax.ts";
import { HAS_ALERTMANAGER, startAlertmanager } from "../monitoring/notification_receivers.ts";
import { readExample, readExampleFile } from "../support/manual_pages.ts";

interface Silence {
  readonly createdBy: string;
  readonly status: { readonly state: string };
  readonly matchers: readonly { readonly value: string }[];
}

function readExamples(): Hook[] {
  const hooks = readHooks(
    readExample("docs/clusters/health-checks.md", "# hooks.yaml") +
      readExampleFile("ceph-hook.yaml"),
  );
  ok(typeof hooks !== "string", String(hooks));
  return hooks;
}

Deno.test("both examples are valid in one list", () => {
  deepStrictEqual(readExamples().map(({ name }) => name), ["silence", "noout"]);
});

Deno.test(
  "the example ends only its own silences of one node",
  { ignore: !HAS_ALERTMANAGER },
  async () => {
    await using alertmanager = await startAlertmanager();
    const [hook] = readExamples();
    ok(hook);
    const run = async (job: string, node: string): Promise<void> => {
      const [program, ...args] = JSON.parse(job).spec.template.spec.containers[0].command;
      const env = { URL: alertmanager.url, BATUTA_NODE: node };
      const { success, stderr } = await new Deno.Command(program, { args, env }).output();
      ok(success, new TextDecoder().decode(stderr));
    };
    await run(hook.after, "worker-1");
    for (const node of ["worker-1", "worker-1", "worker-10"]) await run(hook.before, node);
    await run(hook.before.replace("--author=batuta", "--author=user"), "worker-1");
    await run(hook.after, "worker-1");
    const silences: Silence[] = await (await fetch(`${alertmanager.url}/api/v2/silences`)).json();
    deepStrictEqual(
      silences.filter(({ status }) => status.state === "active")
        .map(({ createdBy, matchers }) => `${createdBy} ${matchers[0]?.value}`).sort(),
      ["batuta worker-10", "user worker-1"],
    );
  },
);
