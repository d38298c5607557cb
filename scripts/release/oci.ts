// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes an OCI image archive (image specification 1.1). Equal input gives equal bytes. @module */

import { createHash } from "node:crypto";
import { dirname } from "node:path";
import { gzipSync } from "node:zlib";
import { packTar } from "modern-tar";

/** A file, a symbolic link, or (with neither `content` nor `link`) a directory. */
export interface Entry {
  /** The path without a leading slash. Missing parent directories are added. */
  readonly path: string;
  readonly content?: string | Uint8Array;
  readonly link?: string;
  readonly mode?: number;
  /** The user and group ID; root by default. */
  readonly owner?: number;
}

/** An image for Linux on one architecture. */
export interface Image {
  readonly name: string;
  readonly tag: string;
  readonly architecture: string;
  /** The `config` object of the image configuration. */
  readonly config: Readonly<Record<string, unknown>>;
  readonly layers: readonly (readonly Entry[])[];
}

/** The time of every file and of the image itself. */
const CREATED = new Date(1e12);

function toBytes(content: string | Uint8Array): Uint8Array {
  return typeof content === "string" ? new TextEncoder().encode(content) : content;
}

/** The SHA-256 hash in hexadecimal. */
export function sha256(content: Uint8Array): string {
  return createHash("sha256").update(content).digest("hex");
}

function writeTar(entries: readonly Entry[]): Promise<Uint8Array> {
  const byPath = new Map(entries.map((entry) => [entry.path, entry]));
  // The iteration also visits the parents that it adds.
  for (const path of byPath.keys()) {
    const parent = dirname(path);
    if (parent !== "." && !byPath.has(parent)) byPath.set(parent, { path: parent });
  }
  const sorted = [...byPath.values()].sort((a, b) => a.path < b.path ? -1 : 1);
  return packTar(sorted.map(({ path, content, link, mode, owner = 0 }) => {
    const header = { name: path, size: 0, mtime: CREATED, uid: owner, gid: owner };
    if (link !== undefined) {
      return { header: { ...header, type: "symlink" as const, linkname: link, mode: 0o777 } };
    }
    if (content === undefined) {
      const type = "directory" as const;
      return { header: { ...header, name: `${path}/`, type, mode: mode ?? 0o755 } };
    }
    const body = toBytes(content);
    return { header: { ...header, size: body.length, mode: mode ?? 0o644 }, body };
  }));
}

/** Returns the archive: a tar file of an OCI image layout. */
export async function writeImage(image: Image): Promise<Uint8Array> {
  const blobs: Entry[] = [];
  const pathOf = ({ digest }: { digest: string }): string => `blobs/${digest.replace(":", "/")}`;
  const add = (type: string, data: string | Uint8Array) => {
    const content = toBytes(data);
    const digest = `sha256:${sha256(content)}`;
    blobs.push({ path: pathOf({ digest }), content });
    return { mediaType: `application/vnd.oci.image.${type}`, digest, size: content.length };
  };
  const tars = await Promise.all(image.layers.map(writeTar));
  const layers = tars.map((tar) => add("layer.v1.tar+gzip", gzipSync(tar)));
  const platform = { architecture: image.architecture, os: "linux" };
  const rootfs = { type: "layers", diff_ids: tars.map((tar) => `sha256:${sha256(tar)}`) };
  const config = add(
    "config.v1+json",
    JSON.stringify({ created: CREATED, ...platform, config: image.config, rootfs }),
  );
  const mediaType = "application/vnd.oci.image.manifest.v1+json";
  const manifest = add(
    "manifest.v1+json",
    JSON.stringify({ schemaVersion: 2, mediaType, config, layers }),
  );
  const annotations = {
    "org.opencontainers.image.ref.name": image.tag,
    // Without it, containerd invents a name at an import.
    "io.containerd.image.name": `docker.io/library/${image.name}:${image.tag}`,
  };
  const documents = {
    "oci-layout": { imageLayoutVersion: "1.0.0" },
    "index.json": { schemaVersion: 2, manifests: [{ ...manifest, platform, annotations }] },
    // `docker load` reads this file instead of the index.
    "manifest.json": [{
      Config: pathOf(config),
      RepoTags: [`${image.name}:${image.tag}`],
      Layers: layers.map(pathOf),
    }],
  };
  return await writeTar([
    ...blobs,
    ...Object.entries(documents).map(([path, value]) => ({ path, content: JSON.stringify(value) })),
  ]);
}
