// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { ANNOTATION_JOIN_TRANSPORT, LABEL_STATIC_PROVIDER } from "../../../resources/labels.ts";
import { InfraProvider, InfraProviderStatus } from "../../../resources/provider/infra_provider.ts";
import { findJoinWarning, type JoinFacts } from "./join_warning.ts";

const PROVIDER = fakeResource(InfraProvider, "vms", {});

function factsOf(name: string, version: string, labels = {}): JoinFacts {
  const status = fakeResource(InfraProviderStatus, "vms", { name, version }, { labels });
  return { status, hasJoinCa: true, hasMachine: false };
}

Deno.test("findJoinWarning() is certain only of the releases that it knows", () => {
  const cases: [string, string, boolean | undefined][] = [
    ["Proxmox", "v0.4.0", true],
    ["proxmox", "v0.3.0", true],
    ["vsphere", "v0.1.0-alpha.3", true],
    ["vsphere", "v0.1.0", false],
    ["Proxmox", "v0.3.0-6-g6041dbc", false],
    ["Proxmox", "v0.5.0", false],
    ["Proxmox", "", false],
    ["constructor", "v0.1.0", false],
    ["KubeVirt", "v0.3.0", false],
    ["KubeVirt", "v0.3.1", undefined],
  ];
  for (const [name, version, isKnown] of cases) {
    const warning = findJoinWarning(PROVIDER, factsOf(name, version));
    strictEqual(warning?.isKnown, isKnown, `${name} ${version}`);
    if (warning) match(warning.text, /provider set vms --join-transport plaintext.*unencrypted/);
  }
});

Deno.test("findJoinWarning() is silent if the CA is not needed, or the question is settled", () => {
  const old = factsOf("Proxmox", "v0.4.0");
  const bareMetal = factsOf("Bare Metal", "", { [LABEL_STATIC_PROVIDER]: "" });
  for (const facts of [{ ...old, hasJoinCa: false }, { ...old, hasMachine: true }, bareMetal]) {
    strictEqual(findJoinWarning(PROVIDER, facts), undefined);
  }
  for (const transport of ["tls", "plaintext"]) {
    const annotations = { [ANNOTATION_JOIN_TRANSPORT]: transport };
    const decided = fakeResource(InfraProvider, "vms", {}, { annotations });
    strictEqual(findJoinWarning(decided, old), undefined);
  }
});
