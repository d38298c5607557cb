// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual, throws } from "node:assert/strict";
import { LABEL_INSTALLED, LABEL_MACHINE_REQUEST_SET } from "../../../resources/labels.ts";
import { claimNamed, pickFree } from "../../../resources/templates/free_machines.ts";
import { chooseVersions } from "./free_machines.ts";
import { inventoryOf, machineOf } from "./testing.ts";

const INVENTORY = inventoryOf(
  [
    machineOf("member"),
    machineOf("off", { connected: false }),
    machineOf("configured", { maintenance: false }),
    machineOf("old", { talosVersion: "v1.11.0" }),
    machineOf("provided", {}, { [LABEL_MACHINE_REQUEST_SET]: "other-workers" }),
    machineOf("a"),
    machineOf("b", {}, { rack: "4" }),
  ],
  ["member"],
  { off: "not connected", configured: "not in maintenance mode", provided: "made for another set" },
);

function pick(count: number, selector?: string, taken = new Set<string>()): string[] {
  return pickFree(INVENTORY, { count, selector, talos: "1.12.11", role: "the workers" }, taken);
}

Deno.test("pickFree() picks only machines that can join, and each of them once", () => {
  const taken = new Set<string>();
  deepStrictEqual([pick(1, undefined, taken), pick(1, undefined, taken)], [["a"], ["b"]]);
  throws(() => pick(1, undefined, taken), /2 already chosen by this command/);
  deepStrictEqual(pick(1, "rack=4"), ["b"]);
});

Deno.test("pickFree() explains a shortage", () => {
  throws(
    () => pick(3),
    /1 in a cluster, 1 not connected, 1 not in maintenance mode, 1 with Talos 1.11 that cannot install 1.12, .* 2 free/,
  );
  throws(() => pick(1, "rack=5"), /no machine matches "rack=5"/);
});

Deno.test("claimNamed() refuses a member of a cluster and a repeated machine", () => {
  throws(() => claimNamed(INVENTORY, ["member"], new Set()), /it is in cluster "prod"/);
  throws(() => claimNamed(INVENTORY, ["a", "b", "a"], new Set()), /"a": it is named twice/);
});

Deno.test("chooseVersions() prefers the Talos version that the machines run", () => {
  const talosFor = (...running: string[]) =>
    chooseVersions(INVENTORY, running.map((talosVersion) => machineOf("a", { talosVersion })), {})
      .talos;
  strictEqual(talosFor("v1.12.11", "v1.12.11", "v1.13.9"), "1.12.11");
  strictEqual(talosFor("v1.12.3"), "1.12.12");
  strictEqual(talosFor(), "1.13.9");
});

Deno.test("chooseVersions() takes the newest stable release of what was typed", () => {
  deepStrictEqual(chooseVersions(INVENTORY, [], { talos: " V1.12" }), {
    talos: "1.12.12",
    kubernetes: "1.34.10",
  });
  strictEqual(chooseVersions(INVENTORY, [], { kubernetes: "v1.34.1" }).kubernetes, "1.34.1");
  throws(() => chooseVersions(INVENTORY, [], { talos: "1.1" }), /offers 1.13.9, 1.12.12, 1.12.11/);
});

Deno.test("pickFree() fills the smallest failure domain first, and an unknown one last", () => {
  const racks = ["a1", "a2", "b1", "c1"].map((id) => machineOf(id, {}, { rack: id.charAt(0) }));
  const inventory = inventoryOf([machineOf("0"), ...racks]);
  const spreading = (count: number, present: string[]) =>
    pickFree(inventory, {
      count,
      selector: undefined,
      talos: "1.12.11",
      role: "the workers",
      spread: { label: "rack", present },
    }, new Set());
  deepStrictEqual(spreading(3, []), ["a1", "b1", "c1"]);
  deepStrictEqual(spreading(2, ["a", "b"]), ["c1", "0"]);
});

Deno.test("pickFree() takes older boot media that can read the cluster's configurations", () => {
  const demand = { count: 2, selector: undefined, talos: "1.13.9", role: "the workers" };
  deepStrictEqual(pickFree(INVENTORY, { ...demand, contract: "v1.12" }, new Set()), ["a", "b"]);
  throws(
    () => pickFree(INVENTORY, { ...demand, contract: "v1.13" }, new Set()),
    /2 with Talos 1.12 that cannot install 1.13.*boot from media with Talos 1.13/,
  );
});

Deno.test("pickFree() passes over an installed Talos that is too old to be upgraded", () => {
  const old = { talosVersion: "v1.10.3" };
  const inventory = inventoryOf([
    machineOf("installed", old, { [LABEL_INSTALLED]: "" }),
    machineOf("media", old),
  ]);
  const demand = { count: 1, selector: undefined, talos: "1.13.9", contract: "v1.10", role: "" };
  deepStrictEqual(pickFree(inventory, demand, new Set()), ["media"]);
});
