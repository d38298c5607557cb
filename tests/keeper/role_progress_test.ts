// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import assert from "node:assert/strict";
import { readLines } from "../../soulstack/destiny/modules/wire.ts";
import { NEEDS_ANSIBLE } from "../soul/role_site.ts";
import { addHost, dumpRows, serviceFiles, succeeds } from "./agents.ts";
import { stackTest } from "./harness.ts";
import { byRest } from "./operator.ts";
import { TIMINGS } from "./site.ts";

const TASKS = `
- {name: "greet {{ password }}", debug: {msg: hello}}
- {name: wait, raw: "timeout 120 sh -c 'until test -e {{ gate }}; do sleep 0.2; done'"}
`;

stackTest("a role on a Keeper", async (stack, t) => {
  const fn = async () => {
    const { fleet, url } = await stack.startKeeper("a", TIMINGS);
    const gate = `${stack.folder}/gate`;
    Deno.env.set("SOUL_PLUGIN_CACHE", `${stack.folder}/cache`);
    await addHost(stack, fleet, "a.test");
    stack.services.vault.secrets.set("secret/services/a", { b: "MARKED-4711" });
    const params = { name: "web", vars: { gate, password: "vault:secret/services/a#b" } };
    const tasks = [{ name: "Web", module: "core.ansible.role", params }];
    await stack.register("app", {
      ...serviceFiles({ converge: { create: true, tasks } }),
      "roles/web/tasks/main.yml": TASKS,
    });
    const request = { name: "app", service: "app", hosts: [{ sid: "a.test" }] };
    const { apply_id } = await byRest(url, stack.token)("incarnation.create", request);
    const { body } = await fetch(`${url}/v1/incarnations/app/runs/${apply_id}/events`, {
      headers: { authorization: `Bearer ${stack.token}` },
    });
    assert.ok(body);
    const seen: string[] = [];
    for await (const line of readLines(body)) {
      if (!line.includes('"task.progress"')) continue;
      const { sid, name, note } = JSON.parse(line.slice("data: ".length));
      if (seen.push(`${sid} ${name} ${note}`) !== 2) continue;
      assert.doesNotMatch(await dumpRows(stack), /MARKED/);
      Deno.writeTextFileSync(gate, "");
    }
    await succeeds(stack, apply_id);
    assert.deepEqual(seen.slice(0, 2), [
      "a.test Web ok: Gathering Facts",
      "a.test Web ok: greet REDACTED",
    ]);
  };
  await t.step({
    name: "shows its tasks while it runs (needs ansible-core)",
    ...NEEDS_ANSIBLE,
    fn,
  });
});
