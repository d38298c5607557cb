// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates system extensions, kernel arguments and health checks. @module */

import type { Metadata, Refuse } from "../../lib/cosi/resource.ts";
import { durationMs } from "@bufbuild/protobuf/wkt";
import { printDuration } from "../../lib/lang/duration.ts";
import { SETTINGS, settingsOf } from "../cluster/settings.ts";
import { KubernetesHealthCheck } from "../kubernetes/health_check.ts";
import { LABEL_CLUSTER } from "../labels.ts";
import {
  annotationField,
  defineRules,
  onWrite,
  requireLabel,
  requireMachineId,
  type RuleContext,
} from "../rules.ts";
import { ExtensionsConfiguration } from "./extensions.ts";
import { KernelArgs } from "./kernel_args.ts";

/** System extensions in a list. @limit Machines */
const MAX_EXTENSIONS = 128;
/**
 * Characters of a machine's extra kernel arguments. The kernel command line is limited to 2,048
 * bytes, and Talos and the server need part of that.
 *
 * @limit Machines
 */
const MAX_ARGS_LENGTH = 1_024;
const MIN_INTERVAL_MS = 5_000;

/**
 * Whether a kernel argument is reserved: it sets the server's address, the platform or the
 * configuration source.
 */
export function isReservedKernelArgument(arg: string): boolean {
  return /^-?(?:siderolink\.api|talos\.(?:events\.sink|logging\.kernel|platform|config(?:\.early|\.inline)?))(?:=|$)/
    .test(arg);
}

/** Splits list items into single kernel arguments. An item may contain none or several. */
export function splitArguments(items: readonly string[]): string[] {
  return items.flatMap((item) => item.match(/(?:[^\s"]|"[^"]*")+/g) ?? []);
}

/** Deduplicates and sorts extension names, because their order does not change the image. */
export function extensionNames(items: readonly string[]): string[] {
  return [...new Set(items.map((item) => item.trim().toLowerCase()))].filter((name) => name !== "")
    .sort();
}

/** Rules of an ExtensionsConfiguration. */
export const extensionsRules = defineRules({
  type: ExtensionsConfiguration,
  form: [onWrite(({ metadata, spec: { extensions } }, refuse) => {
    requireLabel(metadata, LABEL_CLUSTER, refuse);
    if (extensions.length > MAX_EXTENSIONS) {
      return refuse(
        "spec.extensions",
        `has ${extensions.length} items, the limit is ${MAX_EXTENSIONS}`,
      );
    }
    for (const name of extensionNames(extensions)) {
      if (/^[a-z0-9][a-z0-9._/-]{0,127}$/.test(name)) continue;
      refuse(
        "spec.extensions",
        "must contain one extension name per item, such as siderolabs/iscsi-tools, without a version",
        name.slice(0, 128),
      );
    }
  })],
});

/** Rules of KernelArgs. */
export const kernelArgsRules = defineRules({
  type: KernelArgs,
  form: [
    requireMachineId(),
    onWrite(({ spec: { args } }, refuse) => {
      const { length } = args.join(" ");
      if (length > MAX_ARGS_LENGTH) {
        return refuse("spec.args", `has ${length} characters, the limit is ${MAX_ARGS_LENGTH}`);
      }
      for (const [index, item] of args.entries()) {
        const [field, words] = [`spec.args[${index}]`, splitArguments([item])];
        if (item.split('"').length % 2 === 0) {
          refuse(field, "has a quote that is not closed");
        }
        if (/[^ -~]/.test(words.join(""))) refuse(field, "must contain only printable ASCII");
        // The error omits the argument's value, which may contain a token.
        const name = words.find(isReservedKernelArgument)?.split("=", 1)[0];
        if (name !== undefined) {
          refuse(
            field,
            `must not set ${name}: the machine needs this argument to connect to the server`,
          );
        }
      }
    }),
  ],
});

/** Checks the overlay and the kernel arguments in the annotations of a cluster, a set or a node. */
export function checkImageSettings(
  { metadata }: { readonly metadata: Metadata },
  refuse: Refuse,
  { problemOf }: RuleContext,
): void {
  const { overlay, kernelArgs = "" } = settingsOf(metadata);
  const problem = overlay && problemOf.overlay(overlay);
  if (problem) refuse(annotationField(SETTINGS.overlay.key), problem);
  const name = splitArguments([kernelArgs]).find(isReservedKernelArgument)?.split("=", 1)[0];
  if (name === undefined) return;
  refuse(
    annotationField(SETTINGS.kernelArgs.key),
    `must not set ${name}: the machine needs this argument to connect to the server`,
  );
}

/** Rules of a KubernetesHealthCheck. */
export const healthCheckRules = defineRules({
  type: KubernetesHealthCheck,
  form: [onWrite(({ metadata, spec: { job, interval } }, refuse, { problemOf }) => {
    requireLabel(metadata, LABEL_CLUSTER, refuse);
    const problem = problemOf.job(job);
    if (problem !== undefined) refuse("spec.job", problem);
    const ms = interval === undefined ? 0 : durationMs(interval);
    if (ms !== 0 && ms < MIN_INTERVAL_MS) {
      refuse("spec.interval", "must be at least 5s", printDuration(ms / 1_000));
    }
  })],
});
