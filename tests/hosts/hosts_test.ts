// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/**
 * Tests the compiled executable as the agent of a real Linux system. `CASE=PATTERN` selects cases
 * by name.
 *
 * @module
 */

import { writeExecutable } from "../support/program.ts";
import { findCollection } from "../../soulstack/keeper/sources/ansible.ts";
import { findProgram, runProgram } from "../../soulstack/soul/host/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { AGENT_PACKAGE_CASES } from "./agent_package_cases.ts";
import { ANSIBLE_CASES } from "./ansible_cases.ts";
import { startContainer } from "./container.ts";
import { prepareDebianRoot } from "./debian_root.ts";
import { EXAMPLE_CASES } from "./example_cases.ts";
import { PACKAGE_CASES } from "./package_cases.ts";
import { PATCH_CASES } from "./patch_cases.ts";
import { REPORTED_CASES } from "./reported_cases.ts";
import { ROLLING_CASES } from "./rolling_cases.ts";
import { SERVER_EXAMPLE_CASES } from "./server_example_cases.ts";
import { SERVICE_CASES } from "./service_cases.ts";
import { SSH_CASES } from "./ssh_cases.ts";
import { SYSTEM_CASES } from "./system_cases.ts";
import { USER_CASES } from "./user_cases.ts";

const canRun = Deno.uid() === 0 && findProgram("debootstrap") !== undefined &&
  (await runProgram([
      "unshare",
      "--mount",
      "--net",
      "--cgroup",
      "findmnt",
      "-t",
      "cgroup2",
      "-O",
      "rw",
    ])).code === 0;

Deno.test("S40: modules on a Debian with systemd (needs root, namespaces and debootstrap)", {
  ignore: !canRun,
}, async (t) => {
  using folder = openFolder();
  const out = folder.at("batuta");
  const [root] = await Promise.all([
    prepareDebianRoot(),
    writeExecutable(out),
  ]);
  for (
    const [name, check] of Object.entries({
      ...SYSTEM_CASES,
      ...SERVICE_CASES,
      ...PACKAGE_CASES,
      ...USER_CASES,
      ...REPORTED_CASES,
      ...EXAMPLE_CASES,
      ...SERVER_EXAMPLE_CASES,
      ...SSH_CASES,
      ...PATCH_CASES,
      ...ROLLING_CASES,
      ...ANSIBLE_CASES,
      ...AGENT_PACKAGE_CASES,
    })
  ) {
    if (!new RegExp(Deno.env.get("CASE") ?? "").test(name)) continue;
    const ignore = name in ANSIBLE_CASES && findCollection("community.general") === undefined;
    await t.step({
      name,
      ignore,
      async fn() {
        await using host = await startContainer(root, out);
        await check(host, () => startContainer(root, out));
      },
    });
  }
});
