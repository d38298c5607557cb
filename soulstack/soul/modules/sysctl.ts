// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `core.sysctl`, which sets kernel parameters. A value is written to a file only after
 * the kernel has accepted it.
 *
 * @module
 */

import { readLaterAssignments } from "../backends/sysctl_files.ts";
import { failure, missing, unpredictable } from "../host/failure.ts";
import { directorySteps, fileSteps } from "../host/file_steps.ts";
import { describeExit, type Host, runUnchecked } from "../host/host.ts";
import { editLines, putLine } from "../host/lines.ts";
import type { Module, Step } from "../host/plan.ts";

const DIRECTORY = "/etc/sysctl.d";

function pathOf(filename: string): string {
  return `${DIRECTORY}/${filename.replace(/\.conf$/, "")}.conf`;
}

/** Normalizes a value for comparison. The kernel separates parts with tabs and prints decimal. */
function plain(value: string): string {
  return value.trim().split(/\s+/).map((part) => /^0x[\da-f]+$/i.test(part) ? BigInt(part) : part)
    .join(" ");
}

async function findRunning(host: Host, name: string): Promise<string | undefined> {
  const { code, stdout } = await runUnchecked(host, ["sysctl", "-n", name]);
  return code === 0 ? plain(stdout) : undefined;
}

async function setRunning(host: Host, name: string, value: string): Promise<void> {
  const exit = await runUnchecked(host, ["sysctl", "-w", `${name}=${value}`]);
  // Read the value back: some sysctl versions exit with 0 although the kernel rejected it.
  const now = await findRunning(host, name);
  if (now !== plain(value)) {
    throw failure(
      "refused",
      `Cannot set ${name} to "${value}": the kernel has "${now}". ${describeExit("sysctl", exit)}`,
    );
  }
}

async function runningSteps(
  host: Host,
  name: string,
  value: string,
  { isOptional = false, isForced = false } = {},
): Promise<Step[]> {
  const subject = `setting "${name}"`;
  if (host.memory.subjects.has(subject)) {
    throw unpredictable(`An earlier task would change the ${subject}`);
  }
  const now = await findRunning(host, name);
  if (now === undefined) {
    const message = `Cannot read the ${subject} of this kernel with sysctl`;
    if (!isOptional) {
      throw missing("unknown_key", `${message}: check its name, or load its module first`);
    }
    host.warnings.add(message);
    return [];
  }
  if (now === plain(value)) {
    // Writing the same value again does not count as a change.
    if (isForced && !host.isDryRun) await setRunning(host, name, value);
    return [];
  }
  return [{
    // The old value may be the previous secret.
    summary: host.hasSecret ? `set ${name}` : `set ${name} from "${now}" to "${value}"`,
    needsRoot: true,
    act: () => setRunning(host, name, value),
    foresee: () => host.memory.subjects.add(subject),
  }];
}

function warnOfOverrides(
  host: Host,
  path: string,
  settings: Readonly<Record<string, string>>,
): void {
  const findLater = readLaterAssignments(path);
  for (const [name, value] of Object.entries(settings)) {
    const later = findLater(name);
    if (later === undefined || plain(later.value) === plain(value)) continue;
    host.warnings.add(
      `"${later.file}" sets ${name} to "${later.value}", which replaces "${value}" at the next boot or reload: remove that line`,
    );
  }
}

export const sysctlModule: Module<"sysctl"> = {
  async "core.sysctl.present"({ name, value, filename }, host) {
    const path = pathOf(filename ?? name.replace(/[./]/g, "-"));
    warnOfOverrides(host, path, { [name]: value });
    const isAbout = (text: string) => text.split("=")[0]?.trim().replace(/^-/, "") === name;
    const content = editLines(host.files.read(path), (lines) => {
      const same = lines.find(({ text }) =>
        isAbout(text) && plain(text.slice(text.indexOf("=") + 1)) === plain(value)
      );
      return putLine(lines, isAbout, same?.text ?? `${name} = ${value}`);
    });
    return {
      steps: [
        ...await runningSteps(host, name, value),
        ...directorySteps(host, DIRECTORY),
        ...await fileSteps(host, path, content, {}, { advice: "" }),
      ],
      result: { name, value, path },
    };
  },

  async "core.sysctl.applied"({ settings, filename, reload, ignore_failures }, host) {
    const path = pathOf(filename);
    warnOfOverrides(host, path, settings);
    const sorted = Object.entries(settings).sort(([a], [b]) => a < b ? -1 : 1);
    const steps: Step[] = [];
    for (const [name, value] of reload === "never" ? [] : sorted) {
      steps.push(
        ...await runningSteps(host, name, value, {
          isOptional: ignore_failures,
          isForced: reload === "always",
        }),
      );
    }
    const content = sorted.map(([name, value]) => `${name} = ${value}\n`).join("");
    steps.push(
      ...directorySteps(host, DIRECTORY),
      ...await fileSteps(host, path, content, {}, { advice: "" }),
    );
    return { steps, result: { path, settings } };
  },
};
