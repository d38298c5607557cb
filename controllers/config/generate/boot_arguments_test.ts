// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { installArgsOf } from "../image/install_arguments.ts";
import { inlineArgument, inlineConfigOf } from "../image/join_ca_arguments.ts";
import { CA_ARG, CA_CONFIG, grubImage } from "../image/testing.ts";
import { generateMember, type MemberInputs, textOf } from "./testing_member.ts";

const status = fakeResource(ClusterMachineConfigStatus, "m", { clusterMachineConfigSha256: "a" });
const ON_MEDIA = { running: grubImage({ isInstalled: false }), args: [CA_ARG] };
const INSTALLED = { running: grubImage({}), args: [CA_ARG] };
const contract = "v1.11";

function argsOf(inputs: MemberInputs): string[] {
  const config = generateMember({ contract, boot: ON_MEDIA, ...inputs });
  strictEqual(config.spec.generationError, "");
  return installArgsOf(textOf(config));
}

function patch(install: object): MemberInputs {
  return { texts: [JSON.stringify({ machine: { install } })] };
}

Deno.test("the configuration has the CA wherever the installer builds GRUB's command line", () => {
  deepStrictEqual(argsOf({}), [CA_ARG]);
  deepStrictEqual(argsOf(patch({ extraKernelArgs: ["nosmt"] })), ["nosmt", CA_ARG]);
  deepStrictEqual(argsOf({ contract: "v1.12", ...patch({ grubUseUKICmdline: false }) }), [CA_ARG]);
  deepStrictEqual(argsOf({ contract: "v1.12" }), []);
  deepStrictEqual(argsOf({ contract: "v1.14" }), []);
  deepStrictEqual(argsOf({ talos: "v1.12.11", ...patch({ grubUseUKICmdline: true }) }), []);
  // It runs another tool's configuration.
  deepStrictEqual(argsOf({ boot: INSTALLED }), []);
  const own = "apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: a\n";
  deepStrictEqual(
    argsOf(patch({ extraKernelArgs: [inlineArgument(own)] })).map(inlineConfigOf),
    [`${own}---\n${CA_CONFIG}`],
  );
});

Deno.test("a running machine gets the CA before its upgrade or with its next change, and keeps it", () => {
  const current = generateMember({ contract });
  const running = { contract, boot: INSTALLED, status, current };
  strictEqual(textOf(generateMember(running)), textOf(current));
  const edit = { texts: ["machine: {nodeLabels: {a: b}}"] };
  deepStrictEqual(argsOf({ ...running, ...edit }), [CA_ARG]);
  const upgrade = fakeResource(MachineUpgrade, "m", { awaitsJoinCa: true });
  const repaired = generateMember({ ...running, upgrade });
  strictEqual(textOf(repaired), textOf(generateMember({ contract, boot: ON_MEDIA })));
  deepStrictEqual(argsOf({ ...running, current: repaired }), [CA_ARG]);
  deepStrictEqual(argsOf({ ...running, ...edit, current: repaired, boot: undefined }), [CA_ARG]);
});

Deno.test("a patch is refused if its arguments and the CA exceed the command line", () => {
  const long = { contract, ...patch({ extraKernelArgs: [`a=${"x".repeat(1_300)}`] }) };
  match(
    generateMember({ ...long, boot: ON_MEDIA }).spec.generationError,
    /has room for 1700; shorten machine.install.extraKernelArgs \(config patch "p0"\)/,
  );
  const current = generateMember(long);
  strictEqual(current.spec.generationError, "");
  const kept = generateMember({ ...long, boot: INSTALLED, status, current });
  deepStrictEqual([kept.spec.generationError, textOf(kept)], ["", textOf(current)]);
});
