// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Generates the configuration of one machine, and finds the patch that each line comes from.
 *
 * @module
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { diffArrays } from "diff";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { redactUrlPasswords } from "../../../lib/base/redact.ts";
import { patchesOf } from "../../../controllers/config/generate/machine_patches.ts";
import { redactedText } from "../../../controllers/config/config_text.ts";
import { listResources } from "../../../lib/cosi/typed.ts";
import type { MachineConfigReplySchema } from "../../../proto/gen/batuta/preview_pb.ts";
import { ClusterMachineConfigPatch } from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE } from "../../../resources/labels.ts";
import { ClusterSite, NO_REVISION } from "../../../resources/site/site.ts";
import { withoutInstallDisk } from "../../../talos/config/patch/forbidden.ts";
import { applyConvertedPatches } from "../../../talos/config/convert/convert.ts";
import { redactConfig } from "../../../talos/config/redact.ts";
import { encodeConfig, loadConfig } from "../../../talos/config/config_load.ts";
import { withoutSecrets, withoutSecretVersions } from "../../../talos/config/secret_values.ts";
import type { Configs } from "./configs.ts";
import { derive, type Member, type PreviewContext } from "./context.ts";

interface Traced {
  readonly lines: string[];
  readonly origins: number[];
}

const MAX_COMPARISON_MS = 200;

/** Applies the patches one by one, and attributes each line to the last patch that changed it. */
export async function traceConfig(
  { after, filteredView, pause }: PreviewContext,
  configs: Configs,
  member: Member,
): Promise<MessageInitShape<typeof MachineConfigReplySchema>> {
  const { id, labels } = member.metadata;
  const patches = patchesOf(member, {
    ofMachine: listResources(after, ConfigPatch, { [LABEL_MACHINE]: id }),
    ofCluster: listResources(after, ConfigPatch, { [LABEL_CLUSTER]: labels[LABEL_CLUSTER] ?? "" }),
  });
  await configs.collectPatches(after, id);
  await configs.chooseDisk(after, id);
  const whole = await configs.generate(after, id);
  await pause();
  derive(after, ClusterMachineConfigPatch, id, { spec: {} });
  // The site settings are added after the patches.
  derive(after, ClusterSite, labels[LABEL_CLUSTER] ?? "", { spec: { revision: NO_REVISION } });
  const base = await configs.generate(after, id);
  if (!("data" in base)) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot generate the machine configuration: ${"error" in base ? base.error : base.waiting}`,
    );
  }
  const generated = new TextDecoder().decode(base.data);
  // Patching drops the comment by which secrets are redacted, so they are removed first.
  let text = encodeConfig(withoutSecrets(loadConfig(generated), generated));
  let traced = retrace({ lines: [], origins: [] }, redactConfig(text), 0);
  for (const [index, patch] of patches.entries()) {
    await pause();
    // The base configuration already contains the install disk.
    const content = withoutInstallDisk(configs.patchText(patch));
    if (content.trim() === "") continue;
    try {
      text = applyConvertedPatches(text, [content]);
      traced = retrace(traced, redactConfig(text), index + 1);
    } catch (error) {
      if (codeOf(error) !== "invalidArgument") throw error;
      break;
    }
  }
  if ("data" in whole) traced = retrace(traced, withoutSecretVersions(redactedText(whole.data)), 0);
  return {
    text: redactUrlPasswords(`${traced.lines.join("\n")}\n`),
    origins: traced.origins,
    patches: patches.map(({ metadata }) =>
      filteredView.has(metadata) ? metadata.id : "(a patch of the machine)"
    ),
    error: "error" in whole ? whole.error : "",
  };
}

function retrace(before: Traced, text: string, origin: number): Traced {
  const lines = text.replace(/\n$/, "").split("\n");
  // Diff only the lines that both sides have, so that a long file in a patch costs nothing.
  const shared = (own: string[], other: Set<string>): number[] =>
    own.flatMap((line, at) => other.has(line) ? at : []);
  const [from, to] = [shared(before.lines, new Set(lines)), shared(lines, new Set(before.lines))];
  const parts = diffArrays(from.map((at) => before.lines[at]), to.map((at) => lines[at]), {
    timeout: MAX_COMPARISON_MS,
  });
  if (parts === undefined) {
    throw new CodedError(
      "resourceExhausted",
      "Cannot show which patch changed each configuration line: a patch changes too many lines",
    );
  }
  const origins = lines.map(() => origin);
  let [left, right] = [0, 0];
  for (const { added, removed, count } of parts) {
    for (let at = 0; !added && !removed && at < count; at++) {
      origins[to[right + at] ?? 0] = before.origins[from[left + at] ?? 0] ?? 0;
    }
    if (!added) left += count;
    if (!removed) right += count;
  }
  return { lines, origins };
}
