// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses OCI and Docker image manifests and indexes, and finds the content of an image. @module */

import { createHash } from "node:crypto";
import { z } from "zod";
import { CodedError } from "../../lib/base/errors.ts";
import { DIGEST } from "./reference.ts";

export const OCI_INDEX = "application/vnd.oci.image.index.v1+json";
const OCI_MANIFEST = "application/vnd.oci.image.manifest.v1+json";
const INDEX_TYPES = [OCI_INDEX, "application/vnd.docker.distribution.manifest.list.v2+json"];

/** The media types of manifests and indexes. */
export const MANIFEST_TYPES: readonly string[] = [
  ...INDEX_TYPES,
  OCI_MANIFEST,
  "application/vnd.docker.distribution.manifest.v2+json",
];

/** The limit that the OCI distribution specification recommends. */
export const MAX_MANIFEST_BYTES = 4 << 20;
const MAX_INDEX_DEPTH = 3;

/** The schema of a reference to content. */
export const CONTENT = z.object({ digest: z.string().regex(DIGEST), size: z.int().min(0) });
export const DESCRIPTOR = CONTENT.extend({ mediaType: z.string().regex(/^[!-~]{1,255}$/) });

export type Content = z.infer<typeof CONTENT>;
export type Descriptor = z.infer<typeof DESCRIPTOR>;

const PLATFORM = z.object({ os: z.string(), architecture: z.string() });

const MANIFEST = z.object({
  schemaVersion: z.literal(2),
  mediaType: z.enum(MANIFEST_TYPES).optional(),
  manifests: z.array(DESCRIPTOR.extend({ platform: PLATFORM.optional() })).optional(),
  config: DESCRIPTOR.optional(),
  layers: z.array(DESCRIPTOR).nullish(),
}).refine(({ manifests, config }) => (manifests === undefined) !== (config === undefined), {
  error: 'it needs either "manifests" or "config"',
});

export function digestOf(bytes: Uint8Array | string): string {
  return `sha256:${createHash("sha256").update(bytes).digest("hex")}`;
}

/**
 * Parses JSON and validates it.
 *
 * @throws CodedError `invalidArgument` that names `subject` and the first violation.
 */
export function parseJson<T>(schema: z.ZodType<T>, bytes: Uint8Array, subject: string): T {
  let value: unknown;
  try {
    value = JSON.parse(new TextDecoder().decode(bytes));
  } catch {
    throw new CodedError("invalidArgument", `${subject} is not JSON`);
  }
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  const { path = [], message = "" } = result.error.issues[0] ?? {};
  const field = path.length === 0 ? "" : `${path.join(".")}: `;
  throw new CodedError("invalidArgument", `${subject} is invalid: ${field}${message}`);
}

/** Describes a manifest or an index. Throws `invalidArgument` for other content. */
export function describeManifest(bytes: Uint8Array): Descriptor {
  const { mediaType, manifests } = parseJson(MANIFEST, bytes, "The image manifest");
  return {
    mediaType: mediaType ?? (manifests === undefined ? OCI_MANIFEST : OCI_INDEX),
    digest: digestOf(bytes),
    size: bytes.length,
  };
}

/** The parts of an image that some architectures need. */
export interface ImageContents {
  /** The requested architectures that the image supports. */
  readonly architectures: string[];
  /** The root, and the manifests, configurations and layers below it. */
  readonly contents: Descriptor[];
}

/**
 * Lists the content of an image for the given Linux architectures. An index stays whole, because
 * removing the other platforms would change its digest.
 *
 * @param read Returns the verified bytes of a manifest or an image configuration.
 */
export async function listContents(
  root: Descriptor,
  architectures: readonly string[],
  read: (descriptor: Descriptor) => Promise<Uint8Array>,
): Promise<ImageContents> {
  const contents = new Map<string, Descriptor>();
  const found = new Set<string>();
  const add = ({ mediaType, digest, size }: Descriptor) =>
    contents.set(digest, { mediaType, digest, size });
  const readSmall = (descriptor: Descriptor): Promise<Uint8Array> => {
    if (descriptor.size <= MAX_MANIFEST_BYTES) return read(descriptor);
    const message = `${descriptor.digest} is larger than ${MAX_MANIFEST_BYTES} bytes`;
    throw new CodedError("invalidArgument", `The image manifest or configuration ${message}`);
  };
  const visit = async (descriptor: Descriptor, depth: number, known?: string): Promise<void> => {
    if (known !== undefined) found.add(known);
    if (contents.has(descriptor.digest)) return;
    if (depth > MAX_INDEX_DEPTH) {
      throw new CodedError(
        "invalidArgument",
        `The image index ${root.digest} is nested too deeply`,
      );
    }
    add(descriptor);
    const subject = `The image manifest ${descriptor.digest}`;
    const { manifests, config, layers } = parseJson(MANIFEST, await readSmall(descriptor), subject);
    for (const { platform, ...child } of manifests ?? []) {
      const isWanted = platform === undefined ||
        platform.os === "linux" && architectures.includes(platform.architecture);
      if (isWanted) await visit(child, depth + 1, platform?.architecture);
    }
    if (config === undefined) return;
    for (const blob of [config, ...layers ?? []]) add(blob);
    if (known !== undefined) return;
    const bytes = await readSmall(config);
    const { architecture } = parseJson(PLATFORM.partial(), bytes, `${subject}'s configuration`);
    // An artifact, such as a Helm chart, has no architecture.
    for (const each of architecture ? [architecture] : architectures) found.add(each);
  };
  await visit(root, 0);
  return {
    architectures: architectures.filter((each) => found.has(each)),
    contents: [...contents.values()],
  };
}
