// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, rejects, strictEqual, throws } from "node:assert/strict";
import { changeSchematic } from "../../../talos/config/schematic_text.ts";
import { DISTRIBUTIONS } from "../../../lib/lang/distribution.ts";
import { buildCatalogue } from "../../../adapters/registry/catalogue.ts";
import type { Description } from "../../../adapters/registry/description.ts";
import { digestOf, OCI_INDEX } from "../../../adapters/registry/manifest.ts";
import { formatReference } from "../../../adapters/registry/reference.ts";
import { offersOf } from "./offers.ts";
import { offlineFactory } from "./offline_factory.ts";
import { parseSystemImages } from "./system_images.ts";
import {
  argumentsWithJoinCa,
  inlineArgument,
} from "../../../controllers/config/image/join_ca_arguments.ts";

const JOIN = "siderolink.api=grpc://batuta.example.org:8090";
const ID = "a".repeat(64);
const INSTALLER = `factory.talos.dev/metal-installer/${ID}:v1.13.9`;
const [ETCD, KUBELET] = ["registry.k8s.io/etcd:v3.6.12", "ghcr.io/siderolabs/kubelet:v1.34.1"];

/** The catalogue of one bundle, without the blob of the image `lost`. */
function catalogue(lost = "", args = ["talos.config.early=abc"]) {
  const images = [INSTALLER, ETCD, KUBELET].map((reference) => {
    const root = { mediaType: OCI_INDEX, digest: digestOf(reference), size: 1 };
    return { ...root, reference, architectures: ["amd64"], contents: [root] };
  });
  const installers = [{ schematic: ID, platform: "metal", secureBoot: false, image: INSTALLER }];
  const text = changeSchematic("", [JOIN, ...args]);
  const bundle: Description = {
    format: 1,
    name: "one",
    createdAt: "2026-01-01T00:00:00Z",
    talos: [{ version: "1.13.9", talos: "1.13.9", systemImages: [ETCD], installers, files: [] }],
    kubernetes: [{ version: "1.34.1", images: [KUBELET] }],
    schematics: [{ id: ID, text, extensions: [] }],
    images,
  };
  return buildCatalogue("/registry", [bundle], ({ digest }) => digest !== digestOf(lost));
}

Deno.test("a version is offered only if all its images are present under the server's names", () => {
  const configured = [{
    version: "1.12.0",
    talos: "1.12.0",
    kubernetes: ["1.34.0"],
    deprecated: false,
  }];
  const settings = { sources: DISTRIBUTIONS.talos, configured, isOffline: true };
  const offered = (lost: string, changes = {}) =>
    offersOf(catalogue(lost), { ...settings, ...changes }).versions.map(({ version }) => version);
  deepStrictEqual(offered(""), ["1.13.9"]);
  deepStrictEqual(offered("", { isOffline: false }), ["1.12.0", "1.13.9"]);
  for (const lost of [INSTALLER, ETCD, KUBELET]) deepStrictEqual(offered(lost), [], lost);
  const { versions, problems } = offersOf(catalogue(), { ...settings, sources: DISTRIBUTIONS.alt });
  deepStrictEqual(versions, []);
  match(problems.join(), /this server uses factory\.altlinux\.space\/alt-orchestra-metal/);
});

Deno.test("an offline server finds a bundled schematic, or names the options of the missing one", async () => {
  const factory = offlineFactory({ catalogue: catalogue() });
  const upload = (args: string[], extensions?: string[], base = "") =>
    factory.upload(
      new TextEncoder().encode(changeSchematic(base, args, extensions)),
      new AbortController().signal,
    );
  strictEqual(await upload([JOIN], [], "customization: {meta: [{key: 12, value: a}]}"), ID);
  await rejects(
    upload([JOIN, "a=b"], ["x/y"]),
    /--join-url \S+ --kernel-arg a=b --extensions x\/y$/,
  );
  await rejects(upload([`${JOIN}1`]), /--join-url grpc:\/\/batuta\.example\.org:80901$/);
  await rejects(upload([`${JOIN}?jointoken=secret`]), /^(?!.*secret).*use network boot/);
  const variant = { schematic: ID, version: "1.13.9", platform: "metal", secureBoot: false };
  strictEqual(factory.whyMissing?.(variant), undefined);
  match(factory.whyMissing?.({ ...variant, version: "1.14.0" }) ?? "", /--talos 1\.14\.0/);
  const other = { ...variant, platform: "nocloud", secureBoot: true };
  match(factory.whyMissing?.(other) ?? "", /--platform nocloud --secure-boot$/);
});

Deno.test("the system images come from release notes or a plain list, which must be complete", () => {
  const list =
    `${ETCD}\r\n${KUBELET}\r\n\r\nregistry.k8s.io/pause:3.10 # sandbox\r\na.io/imager:v1`;
  const notes = JSON.stringify({ body: `### Changes\n\n## Images\n\n\`\`\`\n${list}\n\`\`\`\n` });
  for (const text of [list, notes]) {
    deepStrictEqual(parseSystemImages(text).map(formatReference), [
      ETCD,
      "registry.k8s.io/pause:3.10",
    ]);
  }
  throws(() => parseSystemImages(ETCD), /no image for pause/);
  throws(() => parseSystemImages('{"body": "no images"}'), /no image for etcd and pause/);
});

Deno.test("an installer needs the join CA, also beside other documents, and the refusal has its option", async () => {
  const wanted = new TextEncoder().encode(changeSchematic("", argumentsWithJoinCa([JOIN], "CA")));
  const own = inlineArgument("apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: own\n");
  const findIn = (args: string[]) =>
    offlineFactory({ catalogue: catalogue("", args) }).upload(wanted, AbortSignal.abort());
  strictEqual(await findIn(argumentsWithJoinCa([own], "CA")), ID);
  await rejects(findIn([own]), /--join-url \S+ --kernel-arg '?talos\.config\.inline=/);
});
