// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Imports bundles into the registry's directory, and removes them.
 *
 * `bundles/NAME.json` is written after a bundle's blobs and removed before them. A running server
 * therefore never sees a part of a bundle. Writers exclude each other with a file lock.
 * A blob gets its name only after its digest is verified.
 *
 * @module
 */

import { join } from "node:path";
import { CodedError, codeOf, ifExists } from "../../lib/base/errors.ts";
import { syncFolder } from "../../lib/base/atomic_write.ts";
import { writeAll } from "../../lib/rpc/stream/write_all.ts";
import { readArchive } from "./archive.ts";
import { blobDirectory, blobPath, listNames, withLock, writeFile } from "./blobs.ts";
import { blobsOf, checkBundleName, type Description, parseDescription } from "./description.ts";
import { type Descriptor, listContents } from "./manifest.ts";
import { parseReference } from "./reference.ts";
import { bundleDirectory, bundleNames, bundlePath } from "./store.ts";

async function whileLocked<T>(root: string, work: () => Promise<T>): Promise<T> {
  await Deno.mkdir(blobDirectory(root), { recursive: true });
  await Deno.mkdir(bundleDirectory(root), { recursive: true });
  return await withLock(root, () => work().finally(() => removeUnusedBlobs(root)));
}

async function removeUnusedBlobs(root: string): Promise<void> {
  const used = new Set<string>();
  for (const name of await bundleNames(root)) {
    try {
      const description = parseDescription(await Deno.readFile(bundlePath(root, name)));
      for (const digest of blobsOf(description).keys()) used.add(digest);
    } catch (error) {
      // An unreadable description, such as that of a newer format, may need any blob.
      if (codeOf(error) === "invalidArgument") return;
      throw error;
    }
  }
  for (const name of await listNames(blobDirectory(root))) {
    if (!used.has(`sha256:${name}`)) await Deno.remove(join(blobDirectory(root), name));
  }
}

/** Checks against the manifests that the bundle has everything that its images need. */
async function verifyImages(root: string, { images }: Description): Promise<void> {
  for (const image of images) {
    const { reference, architectures } = image;
    const sizes = new Map(image.contents.map(({ digest, size }) => [digest, size]));
    const incomplete = (part: string) =>
      new CodedError("dataLoss", `The image ${reference} is incomplete: it lacks ${part}`);
    const pathOf = ({ digest, size }: Descriptor): string => {
      if (sizes.get(digest) !== size) throw incomplete(digest);
      return blobPath(root, digest);
    };
    const { digest = image.digest } = parseReference(reference);
    if (digest !== image.digest) throw incomplete(digest);
    const found = await listContents(image, architectures, (each) => Deno.readFile(pathOf(each)));
    found.contents.forEach(pathOf);
    const lacking = architectures.find((each) => !found.architectures.includes(each));
    if (lacking !== undefined) throw incomplete(`the architecture ${lacking}`);
  }
}

/**
 * Imports a bundle. Importing the same bundle again restores damaged or missing blobs.
 *
 * @param name Replaces the name that the bundle was created with.
 * @throws CodedError if the bundle is damaged, or another bundle has its name. Nothing is imported.
 */
export async function importBundle(
  root: string,
  path: string,
  name?: string,
): Promise<Description> {
  if (name !== undefined) checkBundleName(name);
  const named = (description: Description) => ({ ...description, name: name ?? description.name });
  try {
    if (Deno.statSync(path).isDirectory) throw new Error("it is a directory");
    return await whileLocked(root, async () => {
      const description = named(
        await readArchive(path, root, (read) => refuseNameInUse(root, named(read))),
      );
      await verifyImages(root, description);
      const bytes = new TextEncoder().encode(JSON.stringify(description));
      await writeFile(bundlePath(root, description.name), (file) => writeAll(file, bytes));
      return description;
    });
  } catch (cause) {
    const code = codeOf(cause) ?? "failedPrecondition";
    throw new CodedError(code, `Cannot import "${path}" into "${root}"`, { cause });
  }
}

async function refuseNameInUse(root: string, description: Description): Promise<void> {
  const stored = await ifExists(Deno.readTextFile(bundlePath(root, description.name)));
  if (stored === undefined || stored === JSON.stringify(description)) return;
  throw new CodedError(
    "alreadyExists",
    `A different bundle is already named "${description.name}": pass another --name, or remove it`,
  );
}

/** Removes a bundle, and the blobs that no other bundle needs. Throws `notFound`. */
export async function removeBundle(root: string, name: string): Promise<void> {
  const names = await bundleNames(root);
  if (!names.includes(name)) {
    const known = names.length === 0 ? "none is imported" : `the bundles are ${names.join(", ")}`;
    throw new CodedError("notFound", `"${root}" has no bundle "${name}": ${known}`);
  }
  await whileLocked(root, async () => {
    await Deno.remove(bundlePath(root, name));
    syncFolder(bundleDirectory(root));
  });
}
