// SPDX-License-Identifier: AGPL-3.0-or-later

/** Implements `core.ansible.run`. Ansible's check mode serves as the dry run. @module */

import type { JsonObject, JsonValue } from "@bufbuild/protobuf";
import { findModuleRefusal, isPackageManager } from "../../destiny/modules/ansible_actions.ts";
import { lastLines } from "../../destiny/modules/output_streams.ts";
import { AnsibleRunner, type ModuleExit } from "../backends/ansible.ts";
import { findOnDisk } from "../host/disk.ts";
import { failure, unpredictable } from "../host/failure.ts";
import { describeEdit, originOfModule } from "../host/file_diff.ts";
import { checkFailureIsReal, type Host, withoutCredentials } from "../host/host.ts";
import type { Module, Params, Plan } from "../host/plan.ts";
import type { Origin } from "../host/public_lines.ts";
import { type Args, secretModeOf } from "./ansible_secrets.ts";

/** Fields that repeat the parameters or whole files, or that are the status of every task. */
const DROPPED =
  /^(?:invocation|diff|exception|warnings|changed|failed|skipped|timed_out|_ansible_.*)$/;

/** Older versions of `command` leave it to Ansible's parser to rename `cmd`. */
function argsOf(module: string, args: Args): Args {
  const { cmd, ...others } = args;
  return module === "ansible.builtin.command" && cmd ? { ...others, _raw_params: cmd } : args;
}

/** Returns a number that a double cannot hold, such as the modulus of a key, as a string. */
function keepDigits(_key: string, value: unknown, { source = "" } = {}): unknown {
  if (typeof value !== "number" || Number.isSafeInteger(value)) return value;
  return /^-?\d+$/.test(source) || !Number.isFinite(value) ? source : value;
}

/** A module may print other lines around its result. */
function parseResult(module: string, exit: ModuleExit): JsonObject {
  try {
    return JSON.parse(/^\{[^]*\}$/m.exec(exit.stdout)?.[0] ?? "", keepDigits);
  } catch {
    const lines = withoutCredentials(lastLines({ stderr: exit.stderr }, 6).join("\n"));
    throw failure(
      "no_result",
      `Module "${module}" printed no JSON result of at most 3 MiB\n${lines}`.trim(),
    );
  }
}

/** Newer versions of Ansible wrap a message in objects. */
function messageOf(value: JsonValue | undefined): string {
  if (typeof value !== "object" || value === null) return withoutCredentials(String(value ?? ""));
  return messageOf(Object(value).event ?? Object(value).msg ?? JSON.stringify(value));
}

function modeOf(path: unknown): number | undefined {
  const found = typeof path === "string" && path.startsWith("/") ? findOnDisk(path) : undefined;
  return found && (found.kind === "file" ? found.mode : 0);
}

/** Shows the change of a file by the rules of the core modules, which withhold private files. */
async function diffOf(
  host: Host,
  diff: JsonValue | undefined,
  path: unknown,
  oldMode: number | undefined,
  origin: Origin,
): Promise<string> {
  const { before, after } = Object([diff].flat()[0]);
  const mode = modeOf(path);
  if (typeof before !== "string" || typeof after !== "string" || before === after || !mode) {
    return "";
  }
  const version = (text: string) => ({
    content: new TextEncoder().encode(text),
    mode: mode & (oldMode ?? mode),
  });
  return await describeEdit(host, {
    path: String(path),
    before: version(before),
    after: version(after),
    origin,
  });
}

/** A module cannot separate its decision from its change, so this function also applies the task. */
async function runModule(
  { module, args = {}, python }: Params<"core.ansible.run">,
  host: Host,
): Promise<Plan> {
  const runner = AnsibleRunner.open(host, python);
  const { main = "", hasAction } = await runner.load(module, host) ?? {};
  const refusal = findModuleRefusal(module, args, hasAction === true);
  if (refusal) throw failure("needs_action", refusal);
  const path = args.path ?? args.dest;
  const oldMode = modeOf(path);
  const mode = secretModeOf(module, args, host);
  const run = () =>
    runner.run(main, {
      ...argsOf(module, args),
      ...mode && { mode },
      _ansible_module_name: module,
      _ansible_check_mode: host.isDryRun,
      _ansible_diff: true,
      // Otherwise the module writes its parameters to the system log.
      _ansible_no_log: true,
      _ansible_keep_remote_files: false,
      _ansible_selinux_special_fs: ["fuse", "nfs", "vboxsf", "ramfs", "9p", "vfat"],
    }, host.signal);
  const exit = await (isPackageManager(module) ? host.mustFinish(run) : run());
  const told = parseResult(module, exit);
  const message = messageOf(told.msg);
  if (host.isDryRun && told.skipped) {
    throw unpredictable(`Module "${module}" cannot check this: ${message}`);
  }
  for (const warning of [told.warnings ?? []].flat()) host.warnings.add(messageOf(warning));
  const result = Object.fromEntries(Object.entries(told).filter(([key]) => !DROPPED.test(key)));
  if (told.failed ?? (exit.status !== 0 || Number(told.rc))) {
    const output = withoutCredentials(lastLines(told, 10).join("\n"));
    const fault = `Module "${module}" failed: ${message}\n${output}`.trim();
    checkFailureIsReal(host, fault);
    const summary = `${told.changed ? "" : "may be partly done: "}run ${module}`;
    const steps = told.changed || isPackageManager(module) ? [{ summary, act() {} }] : [];
    return { steps, result, failure: failure("failed", fault) };
  }
  const step = {
    summary: `run ${module}${message && `: ${message}`}`,
    hasSideEffects: true,
    diff: () => diffOf(host, told.diff, path, oldMode, originOfModule(module, Object.keys(args))),
    act() {},
  };
  return { steps: told.changed ? [step] : [], result };
}

export const ansibleModule: Module<"ansible"> = {
  "core.ansible.run": runModule,
  "core.ansible.role": async (params, host) =>
    (await import("./ansible_role.ts")).runRole(params, host),
};
