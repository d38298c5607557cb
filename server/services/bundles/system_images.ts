// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the images whose versions are built into a Talos release, such as etcd and CoreDNS. @module */

import { readAtMost } from "../../../lib/base/bytes.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { decodeText } from "../../../lib/base/text_encoding.ts";
import { readChunks } from "../../../adapters/registry/blobs.ts";
import { type Transfer, withRetries } from "../../../adapters/registry/download.ts";
import { readSmallBody, request } from "../../../adapters/registry/origin.ts";
import { type ImageReference, parseReference } from "../../../adapters/registry/reference.ts";

/** The notes of each upstream release end with the output of `talosctl image k8s-bundle`. */
export const RELEASE_NOTES =
  "https://api.github.com/repos/siderolabs/talos/releases/tags/v{{.Version}}";

/** The components whose version is the cluster's Kubernetes version. */
export const KUBERNETES_COMPONENTS: readonly string[] = [
  "kubelet",
  "kube-apiserver",
  "kube-controller-manager",
  "kube-scheduler",
  "kube-proxy",
];

/** The images from which Talos images are built. Machines never pull them. */
const SOURCES = /^(?:installer(?:-base)?|imager|talos|talosctl(?:-all)?|overlays|extensions)$/;
const REQUIRED = ["etcd", "pause"];
const MAX_LIST_BYTES = 4 << 20;

/** Parses references that are separated by white space or commas. `#` starts a comment. */
export function parseImageList(text: string): ImageReference[] {
  return text.replace(/#.*/g, "").split(/[\s,]+/).filter(Boolean).map(parseReference);
}

/** Selects the system images from a list of images, or from a release in GitHub's JSON. */
export function parseSystemImages(text: string): ImageReference[] {
  const list = text.trimStart().startsWith("{")
    ? String(JSON.parse(text).body).split(/^## Images\s*```/m).slice(1).at(-1)?.split("```")[0]
    : text;
  const nameOf = ({ name }: ImageReference) => name.split("/").at(-1) ?? "";
  const images = parseImageList(list ?? "").filter((image) =>
    !KUBERNETES_COMPONENTS.includes(nameOf(image)) && !SOURCES.test(nameOf(image))
  );
  const missing = REQUIRED.filter((name) => !images.some((image) => nameOf(image) === name));
  if (missing.length === 0) return images;
  throw new CodedError("invalidArgument", `The list has no image for ${missing.join(" and ")}`);
}

/** Reads the system images of a release from a file or URL, which may contain `{{.Version}}`. */
export async function readSystemImages(
  source: string,
  version: string,
  transfer: Transfer,
): Promise<ImageReference[]> {
  const place = source.replaceAll("{{.Version}}", version);
  try {
    const bytes = /^https?:\/\//.test(place)
      ? await withRetries(transfer, async () => readSmallBody(await request(place, transfer)))
      : await readAtMost(readChunks(place), MAX_LIST_BYTES, place);
    return parseSystemImages(decodeText(bytes, place));
  } catch (cause) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot read the system images of version ${version} from ${place}; save the output of ` +
        'this version\'s "talosctl image k8s-bundle", and pass the file with --system-images',
      { cause },
    );
  }
}
