// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { ANYWHERE, isPortOpen, parseRules, placeRule } from "./ufw_rules.ts";

function tuple(action: string, source = ANYWHERE, port = "tcp 22", end = "in"): string {
  return `### tuple ### ${action} ${port} ${ANYWHERE} any ${source} ${end}\n`;
}

/** Returns the verb, and the numbers of the rule to delete and of the rule to warn of. */
function place(action: string, source: string, ...tuples: string[]) {
  const rule = { action, source, proto: "tcp", ports: "22", device: undefined };
  const { verb, misplaced, shadow } = placeRule(rule, parseRules(tuples.join("")));
  return [verb.join(" "), misplaced?.number ?? 0, shadow?.number ?? 0];
}

const HOST = "10.1.2.3";

Deno.test("an allowed address goes before the denial of its port, but never before its ban", () => {
  deepStrictEqual(place("allow", HOST, tuple("allow", "10.9.9.9"), tuple("deny")), [
    "insert 2",
    0,
    0,
  ]);
  deepStrictEqual(place("allow", HOST, tuple("deny"), tuple("allow", HOST)), ["insert 1", 2, 0]);
  deepStrictEqual(place("allow", HOST, tuple("allow", HOST), tuple("deny")), ["", 0, 0]);
  deepStrictEqual(place("allow", HOST, tuple("deny"), tuple("deny", "10.0.0.0/8")), ["", 0, 2]);
  deepStrictEqual(place("allow", "10.0.0.0/8", tuple("deny"), tuple("deny", HOST)), ["", 0, 1]);
  const unrelated = [
    tuple("allow", ANYWHERE, "udp 137,138", "CIFS - in"),
    tuple("allow", ANYWHERE, "tcp 139,445", "CIFS - in"),
    tuple("deny", ANYWHERE, "tcp 22", "out"),
    tuple("route:deny"),
    tuple("deny", ANYWHERE, "udp 22"),
  ];
  const range = tuple("reject_log", ANYWHERE, "tcp 7,20:30", "in comment=61");
  deepStrictEqual(place("allow", HOST, ...unrelated, range), ["insert 5", 0, 0]);
});

Deno.test("a ban goes first, and the denial of a port last", () => {
  deepStrictEqual(place("deny", HOST, tuple("allow"), tuple("allow", HOST)), ["prepend", 2, 0]);
  deepStrictEqual(place("deny", "10.0.0.0/8", tuple("allow", HOST), tuple("deny", "10.0.0.0/8")), [
    "",
    0,
    0,
  ]);
  deepStrictEqual(place("deny", ANYWHERE, tuple("allow"), tuple("allow", HOST)), ["", 1, 0]);
  deepStrictEqual(place("deny", ANYWHERE, tuple("allow", ANYWHERE, "any 22"), tuple("deny")), [
    "",
    0,
    1,
  ]);
});

Deno.test("a port is open only if an allowing rule is reached", () => {
  const isOpen = (...tuples: string[]) => isPortOpen(parseRules(tuples.join("")), 22);
  strictEqual(isOpen(tuple("limit", HOST), tuple("deny")), true);
  strictEqual(isOpen(tuple("deny"), tuple("allow", HOST)), false);
  strictEqual(
    isOpen(tuple("allow", HOST, "tcp 80"), tuple("allow", ANYWHERE, "any any", "in_lo")),
    false,
  );
});
