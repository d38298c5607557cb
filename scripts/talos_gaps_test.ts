// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { dirname, join } from "node:path";
import { LAST_KNOWN_MINOR } from "../resources/talos/minors.ts";
import { findGaps } from "./talos_gaps.ts";

const header = (kind: string) => ({ kind: { enum: [kind] } });

const SCHEMA = {
  oneOf: [{ $ref: "#/$defs/net.Link" }, { $ref: "#/$defs/net.Future" }],
  $defs: {
    "net.Link": {
      properties: { ...header("LinkConfig"), routes: { items: { $ref: "#/$defs/net.Route" } } },
    },
    "net.Route": { properties: { gateway: {}, future: {} } },
    "net.Future": { properties: header("FutureConfig") },
  },
};

const FILES: Readonly<Record<string, string>> = {
  "pkg/machinery/config/schemas/config.schema.json": JSON.stringify(SCHEMA),
  "pkg/machinery/config/contract.go": `var TalosVersion1_${LAST_KNOWN_MINOR + 1} = later
func (contract *VersionContract) Known() bool {
  return contract.Greater(TalosVersion1_${LAST_KNOWN_MINOR - 1})
}
func (contract *VersionContract) Future() bool {
  return contract.Greater(TalosVersion1_${LAST_KNOWN_MINOR})
}`,
  "pkg/machinery/net.go": `package net
func (s *Link) Validate() {}
func (s *Link) Redact() {}
func (s *Future) Validate() {}
const KnownType = resource.Type("Members.cluster.talos.dev")
const FutureType = resource.Type("Futures.net.talos.dev")
const _RateName = "slowfastfuture"
var _RateNames = []string{_RateName[0:4], _RateName[4:8], _RateName[8:14]}`,
  "api/machine.proto": `package machine;
service MachineService {
  rpc Version(A) returns (B);
  rpc Reset(A) returns (B);
  rpc Future(A) returns (B);
}`,
};

Deno.test("findGaps() names what a later Talos adds, and nothing that Batuta has", async () => {
  await using cleanup = new AsyncDisposableStack();
  const talos = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  for (const [path, text] of Object.entries(FILES)) {
    Deno.mkdirSync(dirname(join(talos, path)), { recursive: true });
    Deno.writeTextFileSync(join(talos, path), text);
  }
  deepStrictEqual(Object.values(findGaps(talos)), [
    ["FutureConfig"],
    ["LinkConfig.routes.future"],
    ["LacpRate: future"],
    ["LinkConfig"],
    ["FutureConfig"],
    [`Future, from 1.${LAST_KNOWN_MINOR + 1} on`],
    ["/machine.MachineService/Future"],
    ["Futures.net.talos.dev"],
  ]);
});
