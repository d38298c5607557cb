// SPDX-License-Identifier: AGPL-3.0-or-later

/** Applies a service from a Keeper to a container, by agent and then over SSH. @module */

import { deepStrictEqual, doesNotMatch } from "node:assert/strict";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { dumpRows, FAST_TIMINGS, serviceFiles, succeeds } from "../keeper/agents.ts";
import { startStack } from "../keeper/harness.ts";
import { byRest } from "../keeper/operator.ts";
import type { Container } from "./container.ts";
import { enrolContainer, prepareSsh } from "./transports.ts";

interface Service {
  /** They get the incarnation's name as `input.n`, and may read `vault:secret/services/a#b`. */
  readonly tasks: readonly object[];
  readonly manifest?: object;
  readonly files?: Readonly<Record<string, string>>;
  /** A package that the host needs first. */
  readonly requires?: string;
}

type CheckDrift = () => Promise<{ name: string; status: string; notes: string[] }[]>;

/** Calls `verify` after each run and its clean drift check. The secret must reach no log. */
export async function convergeByEachTransport(
  host: Container,
  { tasks, manifest, files, requires }: Service,
  verify: (name: string, checkDrift: CheckDrift) => Promise<void>,
): Promise<void> {
  using folder = openFolder();
  await using stack = await startStack();
  const ssh_config_file = await prepareSsh(host, folder.at);
  if (requires) await host.sh(`apt-get -qq install ${requires}`);
  await host.sh("systemctl start systemd-journald");
  const { fleet, url } = await stack.startKeeper("a", {
    timings: { look: FAST_TIMINGS.timings.look },
    push: { ssh_config_file, identities: { default: { ssh_config: true } } },
  });
  const [admin, sid] = [byRest(url, stack.token), "a.test"];
  stack.services.vault.secrets.set("secret/services/a", { b: "MARKED-4711" });
  const converge = { create: true, input: { n: { type: "string" } }, tasks };
  await stack.register("app", { ...serviceFiles({ converge }, manifest), ...files });
  await enrolContainer(stack, fleet, host, sid, ["edge"]);
  await admin("soul.ssh-target.update", { sid, soul_path: "/usr/local/bin/batuta" });
  for (const transport of ["agent", "ssh"]) {
    const name = `by-${transport}`;
    await admin("soul.transport", { sid, transport });
    const request = { name, service: "app", hosts: [{ sid }], input: { n: name } };
    await succeeds(stack, (await admin("incarnation.create", request)).apply_id);
    const check = async () => (await admin("incarnation.check-drift", { name })).hosts[0].tasks;
    deepStrictEqual(await check(), []);
    await verify(name, check);
  }
  doesNotMatch(await host.sh("journalctl") + await dumpRows(stack) + stack.logs, /MARKED/);
}
