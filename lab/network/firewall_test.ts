// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { parseDocuments } from "../../talos/config/documents.ts";
import { admits } from "./firewall.ts";

Deno.test("a rule opens its ports under the action block, and closes them to others under accept", () => {
  const rule =
    "{kind: NetworkRuleConfig, name: a, portSelector: {protocol: tcp, ports: [2379-2380]}, " +
    "ingress: [{subnet: 10.0.0.0/24, except: 10.0.0.9/32}]}";
  const admitted = (action: string) => {
    const documents = parseDocuments(
      `${rule}\n---\n{kind: NetworkDefaultActionConfig, ingress: ${action}}`,
    );
    return ([["10.0.0.1", 2380], ["10.0.0.9", 2380], ["10.0.1.1", 2379], [
      "10.0.0.1",
      10_250,
    ]] as const)
      .map(([source, port]) => admits(documents, source, port));
  };
  deepStrictEqual(admitted("block"), [true, false, false, false]);
  deepStrictEqual(admitted("accept"), [true, false, false, true]);
});
