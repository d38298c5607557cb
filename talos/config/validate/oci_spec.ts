// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks free-form values that Talos reads as parts of an OCI runtime specification.
 * As in Go's JSON decoder, keys may have any letter case, and unknown keys are ignored.
 *
 * @module
 */

import { RawScalar } from "../../../lib/lang/yaml/write.ts";
import {
  addError,
  addProblem,
  type Checks,
  firstProblem,
  isPresent,
  pick,
  pickEntries,
  pickText,
  quote,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";

/**
 * The types by their fields. `[T]` is a list, `{T}` a mapping, and `any` a structure that is not
 * checked. A field without a type is a text.
 */
const TYPES: Readonly<Record<string, string>> = {
  Spec: "ociVersion process:Process root:Root hostname domainname mounts:[Mount] hooks:Hooks " +
    "annotations:{text} linux:Linux solaris:any windows:any vm:any zos:any freebsd:any",
  Process: "terminal:bool consoleSize:Box user:User args:[text] commandLine env:[text] cwd " +
    "capabilities:Capabilities rlimits:[Rlimit] noNewPrivileges:bool apparmorProfile " +
    "oomScoreAdj:int scheduler:Scheduler selinuxLabel ioPriority:IoPriority execCPUAffinity:Affinity",
  Box: "height:uint width:uint",
  User: "uid:uint gid:uint umask:uint additionalGids:[uint] username",
  Capabilities:
    "bounding:[text] effective:[text] inheritable:[text] permitted:[text] ambient:[text]",
  Rlimit: "type hard:uint soft:uint",
  Scheduler: "policy nice:int priority:int flags:[text] runtime:uint deadline:uint period:uint",
  IoPriority: "class priority:int",
  Affinity: "initial final",
  Root: "path readonly:bool",
  Mount: "destination type source options:[text] uidMappings:[IdMapping] gidMappings:[IdMapping]",
  IdMapping: "containerID:uint hostID:uint size:uint",
  Hooks: "prestart:[Hook] createRuntime:[Hook] createContainer:[Hook] startContainer:[Hook] " +
    "poststart:[Hook] poststop:[Hook]",
  Hook: "path args:[text] env:[text] timeout:int",
  Linux: "uidMappings:[IdMapping] gidMappings:[IdMapping] sysctl:{text} resources:Resources " +
    "cgroupsPath namespaces:[Namespace] devices:[Device] netDevices:{any} seccomp:Seccomp " +
    "rootfsPropagation maskedPaths:[text] readonlyPaths:[text] mountLabel intelRdt:any " +
    "memoryPolicy:any personality:any timeOffsets:{any}",
  Namespace: "type path",
  Device: "path type major:int minor:int fileMode:uint uid:uint gid:uint",
  Resources: "devices:[DeviceRule] memory:Memory cpu:Cpu pids:Pids blockIO:any " +
    "hugepageLimits:[HugePages] network:any rdma:{any} unified:{text}",
  DeviceRule: "allow:bool type major:int minor:int access",
  Memory: "limit:int reservation:int swap:int kernel:int kernelTCP:int swappiness:uint " +
    "disableOOMKiller:bool useHierarchy:bool checkBeforeUpdate:bool",
  Cpu: "shares:uint quota:int burst:uint period:uint realtimeRuntime:int realtimePeriod:uint " +
    "cpus mems idle:int",
  Pids: "limit:int",
  HugePages: "pageSize limit:uint",
  Seccomp: "defaultAction defaultErrnoRet:uint architectures:[text] flags:[text] listenerPath " +
    "listenerMetadata syscalls:[Syscall]",
  Syscall: "names:[text] action errnoRet:uint args:[Argument]",
  Argument: "index:uint value:uint valueTwo:uint op",
};

function isInteger(value: unknown): boolean {
  return typeof value === "bigint" || Number.isInteger(value);
}

const SCALARS: Readonly<Record<string, readonly [string, (value: unknown) => boolean]>> = {
  // A date is decoded as an object, and is a text in JSON.
  text: ["a text", (value) => typeof value === "string" || value instanceof RawScalar],
  bool: ["true or false", (value) => typeof value === "boolean"],
  int: ["an integer", isInteger],
  uint: ["an integer that is not negative", (value) => isInteger(value) && Number(value) >= 0],
};

function fieldType(type: string, key: string): string | undefined {
  if (type.startsWith("{")) return type.slice(1, -1);
  const field = TYPES[type]?.split(" ").map((each) => each.split(":"))
    .find(([name]) => name?.toLowerCase() === key.toLowerCase());
  return field && (field[1] ?? "text");
}

function findMismatches(value: unknown, type: string | undefined, path: string): string[] {
  if (value === null || value === undefined || type === undefined) return [];
  const [wanted, fits] = SCALARS[type] ?? [];
  if (fits !== undefined) return fits(value) ? [] : [`${path} must be ${wanted}`];
  if (type.startsWith("[")) {
    return Array.isArray(value)
      ? value.flatMap((item, i) => findMismatches(item, type.slice(1, -1), `${path}[${i}]`))
      : [`${path} must be a list`];
  }
  return value instanceof Map
    ? [...value].flatMap(([key, item]) =>
      findMismatches(item, fieldType(type, key), `${path}.${key}`)
    )
    : [`${path} must be a mapping`];
}

/** Checks the overrides of containerd's base runtime specification at a path. */
export function checkRuntimeSpec(checks: Checks, value: Fields, path: string): void {
  for (const problem of findMismatches(pick(value, path), "Spec", path)) {
    addError(checks, `failed to unmarshal base runtime spec overrides: ${problem}`, path);
  }
}

/** Checks a SeccompProfileConfig. */
export function checkSeccompProfile(checks: Checks, value: Fields): void {
  const name = pickText(value, "name");
  const what = `name ${quote(name)}`;
  const nameProblem = firstProblem(
    [name === "", "name is required"],
    [name.length > 255, `${what} is too long, at most 255 characters are allowed`],
    [name === "." || name === "..", `${what} is not a valid file name`],
    [/[^\w.-]/.test(name), `${what} may only contain ASCII letters, digits, '.', '_' and '-'`],
  );
  addProblem(checks, nameProblem, "name");
  const [mismatch] = findMismatches(pick(value, "profile"), "Seccomp", "profile");
  const hasAction = pickEntries(value, "profile")
    .some(([key, action]) => key.toLowerCase() === "defaultaction" && Boolean(action));
  const problem = firstProblem(
    [!isPresent(value, "profile"), "profile is required"],
    [mismatch !== undefined, `failed to unmarshal seccomp profile: ${mismatch}`],
    [!hasAction, "seccomp profile: defaultAction is required"],
  );
  addProblem(checks, problem, "profile");
}
