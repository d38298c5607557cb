// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual, equal, match } from "node:assert/strict";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { clusterOfRisk, isAdminRisk } from "../../../resources/risk/risk.ts";
import { assessRisks } from "../risk_decision.ts";
import { configOf, document, risksOf } from "./testing.ts";
import { findUnknownDocumentRisks } from "./unknown_documents.ts";

const [FIRST, SECOND] = [document("FutureConfig", "a: 1"), document("FutureConfig", "a: 2")];

Deno.test("a new or changed unknown document is a risk, unless a rollback restores it", () => {
  match(risksOf([], [FIRST]), /^doubtful: .* cannot check FutureConfig$/);
  match(risksOf([FIRST], [SECOND]), /cannot check FutureConfig/);
  match(risksOf([], [document("ResloverConfig", "a: 1")]), /did you mean ResolverConfig/);
  equal(risksOf([FIRST], [FIRST, "debug: true"]), "");
  equal(risksOf([FIRST], []), "");
  equal(risksOf([SECOND], [FIRST], { isRollback: true }), "");
});

Deno.test("each content waits for an Admin", () => {
  const found = [FIRST, SECOND]
    .flatMap((text) => findUnknownDocumentRisks(configOf([text]).unknown, undefined, false))
    .map((risk) => ({ risk, machines: [] }));
  const acceptance = { cluster: "a-admin", acknowledged: [] };
  deepEqual(
    assessRisks(found, acceptance).map((
      { id, verdict },
    ) => [clusterOfRisk(id), isAdminRisk(id), verdict]),
    Array(2).fill(["a-admin", true, RiskVerdict.UNACKNOWLEDGED]),
  );
  equal(isAdminRisk("a-admin-0123456789"), false);
});

Deno.test("a new or changed unknown field is a risk, which names a similar known field", () => {
  const [first, second] = ["machine: {sysctl: {a: 1}}", "machine: {sysctl: {a: 2}}"];
  match(risksOf([], [first]), /cannot check machine.sysctl \(did you mean sysctls/);
  match(risksOf([first], [second]), /cannot check machine.sysctl/);
  equal(risksOf([first], [first, "debug: true"]), "");
  equal(risksOf([first], []), "");
});
