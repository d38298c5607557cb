// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { marked } from "marked";
import { formatCheckComment } from "./markdown.ts";
import type { CheckReport } from "./report.ts";

type Finding = CheckReport["findings"][number];

const NODES = ["a", "b", "c"];

function commentOf(
  findings: readonly Partial<Finding>[],
  diffs: CheckReport["diffs"] = [],
): string {
  const plain = { section: "change", status: "info", code: "", message: "", nextStep: "" } as const;
  return formatCheckComment({
    nodes: NODES.map((name) => ({ name, address: "", role: "worker", talos: "1.14.1" })),
    findings: findings.map((each) => ({
      ...plain,
      nodes: NODES,
      id: "",
      accepted: false,
      ...each,
    })),
    diffs,
  });
}

Deno.test("a comment begins with the verdict, and folds diffs and the cluster's warnings", () => {
  const comment = commentOf([
    { section: "boot", status: "warning", message: "no time server" },
    { section: "boot", status: "ok", message: "passed" },
    { status: "warning", code: "RebootRequired", message: "reboots", nodes: ["a"] },
    { section: "etcd", status: "serious", message: "no quorum" },
  ], [{ nodes: NODES, diff: "+a: b\n" }]);
  assert.match(comment, /^### batuta check: 1 serious finding\n\nChanged.*: 3 of 3. Reboots: 1.\n/);
  assert.match(
    comment,
    /all 3 nodes .*no quorum.*\n.*reboots.*\n\n<details>[^]*\+a: b[^]*<details>[^]*no time/,
  );
  assert.doesNotMatch(comment, /passed/);
  assert.match(commentOf([{ status: "notChecked" }]), /^###.*a part of the change was not checked/);
});

Deno.test("the verdict counts added and removed nodes", () => {
  assert.match(
    commentOf([
      { section: "files", status: "warning", code: "FileWithoutNode", nodes: ["d", "e"] },
      { section: "files", status: "warning", code: "NodeWithoutFile", nodes: ["a"] },
    ]),
    /0 of 3. Reboots: 0. New nodes: 2. Nodes without a file: 1.\n/,
  );
});

Deno.test("a comment shows users' text as text", () => {
  const text = "`` @team #1 [a](https://a.test) <img src=x> **b** `\n\n```\n</details>\r# c";
  const html = marked.parse(
    commentOf([{ message: text, nextStep: text, nodes: [text] }], [{ nodes: [text], diff: text }]),
    { async: false },
  );
  const outside = html.replace(/<code[^>]*>[^<]*<\/code>/g, "");
  assert.doesNotMatch(outside, /@team|#1|a\.test|img|`|<h1/);
  assert.equal(outside.match(/<\/details>/g)?.length, 1);
});

Deno.test("a comment stays within GitHub's limit, and keeps what is serious", () => {
  const long = "\u{1F600}".repeat(5000);
  const many = Array.from({ length: 200 }, () => ({ message: long }));
  const diffs = many.map(() => ({ nodes: NODES, diff: `+${long}\n`.repeat(400) }));
  const comment = commentOf(
    [...many, { status: "serious", message: "no quorum" }],
    diffs.slice(0, 3),
  );
  assert.ok(Buffer.byteLength(comment) < 65_536);
  assert.match(comment, /no quorum[^]*do not fit here: \d+/);
});
