// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual, throws } from "node:assert/strict";
import { seededRandom } from "../../lib/base/testing_random.ts";
import type { Checkout } from "./checkout.ts";
import { fetchCommit, type FetchOptions } from "./fetch.ts";
import { GIT_LIMITS, type GitLimits } from "./limits.ts";
import { parseHostKeys, type Remote } from "./remote.ts";
import { checkPrivateKey } from "./ssh.ts";
import { createRepository, HAS_GIT, HAS_SSHD, serveHttps, serveSsh } from "./testing.ts";

const gitTest = HAS_GIT ? Deno.test : Deno.test.ignore;

function fetchFrom(remote: Remote, options: Partial<FetchOptions> = {}) {
  return fetchCommit(remote, { ref: "", signal: new AbortController().signal, ...options });
}

async function checkOut(remote: Remote, limits: Partial<GitLimits> = {}): Promise<Checkout> {
  const { checkout } = await fetchFrom(remote, { limits: { ...GIT_LIMITS, ...limits } });
  ok(checkout);
  return checkout;
}

function textOf(checkout: Checkout | undefined, path: string): string {
  return new TextDecoder().decode(checkout?.read(path));
}

function noise(length: number): Uint8Array {
  const random = seededRandom(1);
  return Uint8Array.from({ length }, () => random() * 256);
}

for (const format of ["sha1", "sha256"]) {
  gitTest(`HTTPS fetches branches, tags and commits of a ${format} repository`, async () => {
    await using repository = await createRepository(`--object-format=${format}`);
    await using server = await serveHttps(repository);
    const { remote } = server;
    await rejects(fetchFrom(remote), { code: "notFound", message: /no default branch/ });
    const first = await repository.commit({ "a.yaml": "old" });
    await repository.git("tag", "--annotate", "--message=v1", "v1");
    // Similar files are sent as deltas.
    const base = noise(200_000).toHex();
    const files = { "a.yaml": "new", "d/1": base, "d/2": `x${base}y`, "d/é 3": "", ".ci/x": "" };
    const second = await repository.commit(files);
    for (const ref of ["", "main", "refs/heads/main", second.toUpperCase()]) {
      const { commit, checkout } = await fetchFrom(remote, { ref });
      strictEqual(commit, second);
      deepStrictEqual(checkout?.list(""), ["a.yaml", "d/1", "d/2", "d/é 3"]);
      for (const [path, text] of Object.entries(files)) strictEqual(textOf(checkout, path), text);
    }
    const tagged = await fetchFrom(remote, { ref: "v1" });
    deepStrictEqual([tagged.commit, textOf(tagged.checkout, "a.yaml")], [first, "old"]);
    strictEqual((await fetchFrom(remote, { known: second })).checkout, undefined);
    await rejects(fetchFrom(remote, { ref: "mian" }), { message: /no branch or tag "mian"/ });
  });
}

gitTest(
  "HTTPS checks the CA and the password, and follows redirects only within a host",
  async () => {
    await using repository = await createRepository();
    await using server = await serveHttps(repository);
    const { remote } = server;
    const commit = await repository.commit({ a: "a" });
    await rejects(fetchFrom({ ...remote, password: "wrong" }), { code: "unauthenticated" });
    await rejects(fetchFrom({ ...remote, ca: "" }), { code: "unavailable" });
    await rejects(fetchFrom({ ...remote, url: `${remote.url}x` }), { code: "notFound" });
    const old = { ...remote, url: remote.url.replace("fleet.git", "old") };
    server.intercept = ({ url }) =>
      url.includes("/old/") ? Response.redirect(url.replace("old", "fleet.git"), 301) : undefined;
    strictEqual((await fetchFrom(old)).commit, commit);
    server.intercept = ({ url }) => Response.redirect(url.replace("127.0.0.1", "localhost"), 302);
    await rejects(fetchFrom(remote), { message: /redirects to https:\/\/localhost/ });
    server.intercept = () => new Response("<html>Sign in</html>");
    await rejects(fetchFrom(remote), { message: /smart HTTP/ });
  },
);

gitTest("a fetch stops at each limit", async () => {
  await using repository = await createRepository();
  await using server = await serveHttps(repository);
  const { remote } = server;
  await repository.commit({ noise: noise(50_000), zeros: new Uint8Array(1 << 20), "d/a": "abc" });
  const code = "resourceExhausted";
  await rejects(checkOut(remote, { downloadBytes: 40_000 }), { code, message: /download/ });
  await rejects(checkOut(remote, { unpackedBytes: 500_000 }), { code, message: /unpacked/ });
  await rejects(checkOut(remote, { objects: 5 }), { code, message: /has 6 files and dir/ });
  const checkout = await checkOut(remote, { listedEntries: 3, fileBytes: 1000, readBytes: 5 });
  throws(() => checkout.list(""), { code, message: /limit of 3 files/ });
  throws(() => checkout.read("zeros"), { code, message: /"zeros" is larger/ });
  strictEqual(textOf(checkout, "d/a"), "abc");
  throws(() => checkout.read("d/a"), { code, message: /total/ });

  await repository.git("config", "uploadpack.allowFilter", "true");
  const filtered = await checkOut(remote, { downloadBytes: 5_000, fileBytes: 1000 });
  strictEqual(textOf(filtered, "d/a"), "abc");
  throws(() => filtered.read("noise"), { code });

  const headers = { "content-type": "application/x-git-upload-pack-advertisement" };
  const stalled = Promise.withResolvers<void>();
  server.intercept = () => stalled.promise.then(() => new Response("", { headers }));
  await rejects(checkOut(remote, { fetchMs: 50 }), { code: "deadlineExceeded" });
  stalled.resolve();
  await rejects(checkOut(remote), { code: "unavailable", message: /ended early/ });
});

gitTest("paths and symbolic links cannot leave the repository", async () => {
  await using repository = await createRepository();
  await using server = await serveHttps(repository);
  await repository.commit({
    "shared/patch": "patch",
    "prod/inside": { link: "../shared/patch" },
    "prod/directory": { link: "../shared" },
    "prod/relative": { link: "../../user" },
    "prod/absolute": { link: `${repository.directory}/shared/patch` },
    "prod/loop": { link: "loop" },
  });
  const checkout = await checkOut(server.remote);
  for (const path of ["prod/inside", "prod/directory/patch", "prod/./../shared//patch"]) {
    strictEqual(textOf(checkout, path), "patch");
  }
  for (const path of ["prod/relative", "prod/absolute", "../x", "prod/directory/../../x", "/x"]) {
    throws(() => checkout.read(path), { message: /leads outside the repository/ }, path);
  }
  throws(() => checkout.read("prod/loop"), { message: /circular/ });
  throws(() => checkout.read(".git/config"), { code: "notFound" });
  throws(() => checkout.read("shared"), { message: /is not a file/ });
});

// `ssh2` does not finish the decryption of a packet that is cut off when a connection closes.
const OVER_SSH = { ignore: !HAS_SSHD, sanitizeResources: false };

gitTest("SSH checks the host key and the user's key", OVER_SSH, async () => {
  await using repository = await createRepository();
  await using server = await serveSsh(repository);
  const { remote } = server;
  const data = noise(600_000);
  const commit = await repository.commit({ data });
  const keysOf = (name: "user" | "ed25519" | "ecdsa") =>
    parseHostKeys(Deno.readTextFileSync(`${server.keyFile(name)}.pub`));
  const first = await fetchFrom(remote);
  deepStrictEqual([first.commit, [first.hostKey]], [commit, keysOf("ed25519")]);
  strictEqual(first.checkout?.read("data").toBase64(), data.toBase64());
  const pinned = await fetchFrom({ ...remote, hostKeys: keysOf("ecdsa") }, { known: commit });
  match(pinned.hostKey ?? "", /^ecdsa-sha2-nistp256 SHA256:/);
  await rejects(fetchFrom({ ...remote, hostKeys: keysOf("user") }), { code: "failedPrecondition" });
  const privateKey = Deno.readTextFileSync(server.keyFile("ecdsa"));
  await rejects(fetchFrom({ ...remote, privateKey }), { code: "unauthenticated" });
  await rejects(fetchFrom({ ...remote, url: `${remote.url}x` }), {
    code: "notFound",
    message: /does not appear to be a git repository/,
  });
  await rejects(checkOut(remote, { downloadBytes: 300_000 }), { code: "resourceExhausted" });
  await checkPrivateKey(privateKey);
  for (const text of ["", "key", Deno.readTextFileSync(`${server.keyFile("user")}.pub`)]) {
    await rejects(checkPrivateKey(text), { code: "invalidArgument" });
  }
});
