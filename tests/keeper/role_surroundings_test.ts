// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { NEEDS_ANSIBLE } from "../soul/role_site.ts";
import { addHost, dumpRows, serviceFiles, succeeds, until } from "./agents.ts";
import { stackTest } from "./harness.ts";
import { byRest } from "./operator.ts";
import { TIMINGS } from "./site.ts";

/** Each role writes this text, and its refusal must say so. */
const REFUSED: Readonly<Record<string, readonly [text: string, refusal: RegExp]>> = {
  login: ["{{ ansible_facts.env.SUDO_USER | default('root') }}", /no login user, so \W+SUDO_USER/],
  inventory: ["{{ inventory_dir | default('none') }}", /inventory_dir\W+ would describe/],
  unsent: ["{{ (playbook_dir ~ '/notes.txt') is file }}", /does not have \W+notes.txt/],
};

stackTest("the surroundings of a role on a Keeper", async (stack, t) => {
  const fn = async () => {
    const { fleet, url } = await stack.startKeeper("a", TIMINGS);
    Deno.env.set("SOUL_PLUGIN_CACHE", `${stack.folder}/cache`);
    stack.defer(() => Deno.env.delete("SOUL_PLUGIN_CACHE"));
    await addHost(stack, fleet, "a.test");
    const apply = async (name: string, content: string): Promise<string> => {
      const tasks = [{ module: "core.ansible.role", params: { name: "web" } }];
      await stack.register(name, {
        ...serviceFiles({ converge: { create: true, tasks } }, { name }),
        "notes.txt": "",
        "templates/motd.j2": "of the site",
        "roles/web/tasks/main.yml": JSON.stringify([
          { copy: { dest: `${stack.folder}/${name}.out`, content } },
        ]),
      });
      const request = { name, service: name, hosts: [{ sid: "a.test" }] };
      return (await byRest(url, stack.token)("incarnation.create", request)).apply_id;
    };
    await succeeds(stack, await apply("found", "{{ lookup('template', 'motd.j2') }}"));
    assert.equal(Deno.readTextFileSync(`${stack.folder}/found.out`), "of the site");
    for (const [name, [text, refusal]] of Object.entries(REFUSED)) {
      await apply(name, text);
      await until(`${name} is refused`, async () => refusal.test(await dumpRows(stack)));
      assert.ok(!existsSync(`${stack.folder}/${name}.out`));
    }
  };
  await t.step({
    name: "are those of ansible-playbook, or it is refused (needs ansible-core)",
    ...NEEDS_ANSIBLE,
    fn,
  });
});
