// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual, throws } from "node:assert/strict";
import { codeOf } from "../../lib/base/errors.ts";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { SEED } from "../../lib/base/testing_seed.ts";
import { parseRange } from "./http.ts";
import { formatReference, parseReference } from "./reference.ts";

const DIGEST = `sha256:${"a".repeat(64)}`;

function randomTexts(parts: readonly string[], count: number): string[] {
  const random = seededRandom(SEED);
  const pick = () => parts[Math.floor(random() * parts.length)];
  return Array.from(
    { length: count },
    () => Array.from({ length: 1 + random() * 6 }, pick).join(""),
  );
}

Deno.test("image references are normalized as containerd does", () => {
  const cases = {
    " nginx\r": "docker.io/library/nginx:latest",
    "index.docker.io/bitnami/redis:7": "docker.io/bitnami/redis:7",
    "GHCR.io/a/b:V1": "ghcr.io/a/b:V1",
    "localhost/a": "localhost/a:latest",
    "[::1]:5000/a:1": "[::1]:5000/a:1",
    [`host:5000/a@${DIGEST}`]: `host:5000/a@${DIGEST}`,
    [`a.io/b:1@${DIGEST}`]: `a.io/b:1@${DIGEST}`,
  };
  for (const [text, normalized] of Object.entries(cases)) {
    strictEqual(formatReference(parseReference(text)), normalized);
  }
  for (
    const text of ["", "a.io/../b", "a.io/B", "https://a.io/b", "a:", "a@sha256:1", "a.io/b?c"]
  ) {
    throws(() => parseReference(text), /is not an image reference/, text);
  }
});

Deno.test("any text is refused or gives a reference that parses to itself", () => {
  const parts = ["a", "b.io", "/", "/", ":", "1", "@", DIGEST, "..", "_", "-", " ", "A", "%2f"];
  for (const text of randomTexts(parts, 2000)) {
    try {
      const reference = parseReference(text);
      deepStrictEqual(parseReference(formatReference(reference)), reference, text);
      ok(!reference.name.includes(".."), text);
    } catch (error) {
      if (codeOf(error) !== "invalidArgument") throw error;
    }
  }
});

Deno.test("a byte range never leaves the file", () => {
  deepStrictEqual(parseRange("bytes=2-4", 10), { start: 2, end: 5 });
  deepStrictEqual(parseRange("bytes=-3", 10), { start: 7, end: 10 });
  deepStrictEqual(parseRange("bytes=10-", 10), { start: 10, end: 10 });
  strictEqual(parseRange("bytes=0-1,4-5", 10), undefined);
  for (const text of randomTexts(["-", "-", "0", "5", "9", "99999999", ","], 2000)) {
    const { start, end } = parseRange(`bytes=${text}`, 10) ?? { start: 0, end: 10 };
    ok(0 <= start && start <= end && end <= 10, text);
  }
});
