// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import type { AdoptionPlan } from "../../../talos/config/adoption/plan.ts";
import { contractOf } from "../../../talos/config/contract.ts";
import type { ReadNode } from "./nodes.ts";
import { deriveSettings } from "./settings.ts";

function node(id: string, extensions: string[], args: string[] = [], image = {}, installer = "") {
  const customization = {
    extraKernelArgs: args,
    systemExtensions: { officialExtensions: extensions },
  };
  return {
    id,
    machineType: id.startsWith("cp") ? "controlplane" : "worker",
    layout: [],
    config: `machine: {install: {image: "${installer}"}}`,
    image: {
      schematic: "a",
      text: JSON.stringify({ customization }),
      extensions,
      bootsUki: true,
      ...image,
    },
  };
}

function settingsOf(machines: object[], hasFactory = true): string[] {
  const plan = { machines, layout: [], contract: contractOf(1, 12) };
  return deriveSettings(plan as unknown as AdoptionPlan<ReadNode>, hasFactory).map((each) =>
    `${each.machineId ?? each.machineType ?? "cluster"} ${each.name}: ${each.items.join(" ")}`
  );
}

Deno.test("deriveSettings() gives each scope what all of its nodes run", () => {
  const nodes = [
    node("cp", ["a"], ["quiet"]),
    node("w1", ["b", "a"], ["quiet"]),
    node("w2", ["a", "b", "c"], ["quiet"]),
  ];
  deepStrictEqual(settingsOf(nodes), [
    "controlplane extensions: a",
    "worker extensions: a b",
    "w2 extensions: a b c",
    "cluster kernelArgs: quiet",
  ]);
  deepStrictEqual(settingsOf(nodes, false), []);
});

Deno.test("deriveSettings() shares no address, and records no credential or ignored argument", () => {
  const address = "ip=192.0.2.7::192.0.2.1:24::eth0";
  const hidden = [
    "siderolink.api=https://old?jointoken=a",
    "talos.environment=https_proxy=http://u:p@h",
  ];
  deepStrictEqual(settingsOf([node("cp", [], [address, "quiet", ...hidden])]), [
    "cluster kernelArgs: quiet",
    `cp kernelArgs: ${address} quiet`,
  ]);
  deepStrictEqual(settingsOf([node("cp", [], ["talos.environment=API_TOKEN=a"])]), []);
  deepStrictEqual(settingsOf([node("cp", [], ["quiet"], { bootsUki: false })]), []);
});

Deno.test("deriveSettings() keeps a custom installer whose tag has a version", () => {
  const own = (installer: string) =>
    settingsOf([node("cp", ["a"], [], { schematic: "", text: "" }, installer)]);
  deepStrictEqual(own("192.0.2.1:5000/pi/installer:v1.11.0-rc.1-pi5@sha256:00"), [
    "cluster installerImage: 192.0.2.1:5000/pi/installer:v{{.Version}}-pi5",
  ]);
  for (const installer of ["r.example/pi:latest", "ghcr.io/siderolabs/installer:v1.12.0", ""]) {
    deepStrictEqual(own(installer), []);
  }
});
