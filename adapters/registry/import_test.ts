// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { packTar, type TarHeader, unpackTar } from "modern-tar";
import { codeOf, formatError } from "../../lib/base/errors.ts";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { SEED } from "../../lib/base/testing_seed.ts";
import { blobDirectory, blobPath, listNames } from "./blobs.ts";
import { importBundle, removeBundle } from "./import.ts";
import { digestOf } from "./manifest.ts";
import { openBundleStore } from "./store.ts";
import { bundleImages, startOrigin, temporaryDirectory } from "./testing.ts";

const [SHARED, OWN] = [new Uint8Array(2000).fill(1), new Uint8Array(10).fill(2)];

async function setUp() {
  const scratch = temporaryDirectory();
  const origin = startOrigin();
  origin.push("shared:1", { amd64: SHARED });
  origin.push("own:1", { amd64: OWN });
  const directory = scratch.path;
  const root = `${directory}/registry`;
  const one = await bundleImages(origin.url, { directory, name: "one", images: ["a.io/shared:1"] });
  return {
    ...{ origin, directory, root, one },
    /** Asserts that an archive is refused, and that it leaves nothing behind. */
    refuses: async (bytes: Uint8Array, pattern: RegExp) => {
      await Deno.writeFile(`${directory}/bad.tar`, bytes);
      await rejects(
        importBundle(root, `${directory}/bad.tar`),
        (error) => (match(formatError(error), pattern), true),
      );
      deepStrictEqual(await listNames(blobDirectory(root)), []);
      deepStrictEqual(await listNames(`${root}/bundles`), []);
    },
    [Symbol.asyncDispose]: async () => {
      await origin[Symbol.asyncDispose]();
      scratch[Symbol.dispose]();
    },
  };
}

Deno.test("bundles share blobs, and a removal keeps those that another bundle needs", async () => {
  await using site = await setUp();
  const { origin, directory, root, one } = site;
  const store = await openBundleStore(root);
  const images = ["a.io/shared:1", "a.io/own:1"];
  const two = await bundleImages(origin.url, { directory, name: "two", images });
  await Promise.all([importBundle(root, one), importBundle(root, two)]);
  await rejects(importBundle(root, two, "one"), { code: "alreadyExists" });
  await rejects(importBundle(root, two, "../two"), /bundle name/);
  deepStrictEqual([await store.refresh(), await store.refresh()], [true, false]);
  deepStrictEqual([...store.catalogue.repositories.keys()], ["a.io/shared", "a.io/own"]);
  await removeBundle(root, "two");
  await rejects(removeBundle(root, "two"), /the bundles are one/);
  await store.refresh();
  deepStrictEqual([...store.catalogue.repositories.keys()], ["a.io/shared"]);
  const blobs = (await listNames(blobDirectory(root))).map((name) => `sha256:${name}`);
  deepStrictEqual(blobs, [...store.catalogue.contents.keys()].sort());
});

Deno.test("an image that lost a blob is not served until its bundle is imported again", async () => {
  await using site = await setUp();
  await importBundle(site.root, site.one);
  await Deno.remove(blobPath(site.root, digestOf(SHARED)));
  const store = await openBundleStore(site.root);
  match(store.bundles[0]?.problem ?? "", /import it again/);
  strictEqual(store.catalogue.repositories.size, 0);
  await importBundle(site.root, site.one);
  await store.refresh();
  strictEqual(store.catalogue.repositories.size, 1);
});

Deno.test("an archive with an escaping path, a link or an unlisted file is refused", async () => {
  await using site = await setUp();
  const entries = await unpackTar(await Deno.readFile(site.one));
  const cases: [Partial<TarHeader> & { name: string }, RegExp][] = [
    [{ name: "../escaped" }, /leaves the archive/],
    [{ name: `${site.directory}/escaped` }, /leaves the archive/],
    [{ name: "blobs/sha256/../../../escaped" }, /leaves the archive/],
    [{ name: "blobs", type: "symlink", linkname: ".." }, /is a symlink/],
    [{ name: "index.json", type: "link", linkname: "../escaped" }, /is a link/],
    [{ name: "bundles/other.json" }, /lists no such file/],
  ];
  for (const [header, pattern] of cases) {
    await site.refuses(await packTar([...entries, { header: { size: 0, ...header } }]), pattern);
  }
  ok(!(await listNames(site.directory)).includes("escaped"));
});

Deno.test("a damaged, truncated or incomplete archive imports nothing", async () => {
  await using site = await setUp();
  const bytes = await Deno.readFile(site.one);
  const entries = await unpackTar(bytes);
  await site.refuses(bytes.with(bytes.indexOf(1) + 5, 9), /is damaged/);
  await site.refuses(bytes.subarray(0, bytes.indexOf(1) + 5), /not a complete/);
  await site.refuses(await packTar(entries.slice(0, -1)), /is incomplete/);
  await site.refuses(await packTar(entries.slice(1)), /does not start with bundle\.json/);
  await site.refuses(new Uint8Array(), /does not start with bundle\.json|not a complete/);
  const lying = await bundleImages(site.origin.url, {
    directory: site.directory,
    name: "lying",
    images: ["a.io/shared:1"],
    change: (description) => ({
      ...description,
      images: description.images.map((each) => ({ ...each, contents: each.contents.slice(0, -1) })),
    }),
  });
  await site.refuses(await Deno.readFile(lying), /a\.io\/shared:1 is incomplete/);
});

Deno.test("a random change of an archive never stores a wrong blob", async () => {
  await using site = await setUp();
  const random = seededRandom(SEED);
  const bytes = await Deno.readFile(site.one);
  for (let round = 0; round < 25; round++) {
    const [root, at] = [`${site.root}-${round}`, Math.floor(random() * bytes.length)];
    await Deno.writeFile(site.one, round % 5 ? bytes.with(at, random() * 256) : bytes.slice(0, at));
    await importBundle(root, site.one).catch((error) =>
      ok(["dataLoss", "invalidArgument"].includes(codeOf(error) ?? ""), formatError(error))
    );
    for (const name of await listNames(blobDirectory(root))) {
      strictEqual(
        digestOf(await Deno.readFile(blobPath(root, `sha256:${name}`))),
        `sha256:${name}`,
      );
    }
  }
});
