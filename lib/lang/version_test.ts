// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import {
  compareVersions,
  isLowerVersion,
  isOlderRelease,
  parseRelease,
  parseVersion,
  talosMinor,
} from "./version.ts";

Deno.test("parseVersion() reads semantic versions", () => {
  assert.deepEqual(parseVersion("1.12.10"), { major: 1, minor: 12, patch: 10 });
  assert.deepEqual(parseVersion("v1.12"), { major: 1, minor: 12, patch: 0 });
  assert.deepEqual(parseVersion("1.12.0-beta.1+a-b"), { major: 1, minor: 12, patch: 0 });
  for (const text of ["", "1", "vv1.2", "1.2.x", "1.2.3 ", "1.2.3-", "latest"]) {
    assert.equal(parseVersion(text), undefined, text);
  }
});

Deno.test("parseRelease() ignores any suffix after the second dot", () => {
  assert.deepEqual(parseRelease("v1.12.x-dirty?"), { major: 1, minor: 12 });
  for (const text of ["", "1", "v1.12-beta", "1.1234"]) {
    assert.equal(parseRelease(text), undefined, text);
  }
});

Deno.test("isOlderRelease() compares numbers, not texts", () => {
  assert.equal(isOlderRelease({ major: 1, minor: 9 }, { major: 1, minor: 10 }), true);
  assert.equal(isOlderRelease({ major: 2, minor: 0 }, { major: 1, minor: 10 }), false);
  assert.equal(isOlderRelease({ major: 1, minor: 9 }, { major: 1, minor: 9 }), false);
});

Deno.test("talosMinor() accepts only major version 1", () => {
  assert.equal(talosMinor("v1.12.10"), 12);
  assert.equal(talosMinor("1.9"), 9);
  for (const text of ["", "v2.1.0", "none"]) assert.equal(talosMinor(text), -1, text);
});

Deno.test("a prerelease comes before its release, and another build of a release does not", () => {
  const ordered = "1.12.9 1.12.10 1.13.0-alpha.2 1.13.0-alpha.10 1.13.0-beta.0 v1.13.0-rc.1 1.13.0"
    .split(" ");
  assert.deepEqual(ordered.toReversed().sort(compareVersions), ordered);
  for (const [at, version] of ordered.entries()) {
    assert.deepEqual(ordered.filter((each) => isLowerVersion(each, version)), ordered.slice(0, at));
  }
  for (const build of ["1.12.10-3-gabc", "1.12.10-alt1", "1.12.10+rc.1"]) {
    assert.equal(
      isLowerVersion(build, "1.12.10") || isLowerVersion("1.12.10", build),
      false,
      build,
    );
  }
});
