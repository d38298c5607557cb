// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The allowlist of Talos API methods that the proxy forwards, with the role that each requires.
 *
 * The machine's own authorization is not enough: in maintenance mode it treats the server as an
 * administrator, and it allows readers some methods that wipe disks.
 *
 * @module
 */

/** An allowed method. Each takes exactly one request. */
export interface AllowedMethod {
  readonly path: string;
  /** The role that the caller needs on the machine's cluster. */
  readonly role: "Reader" | "Operator" | "Admin";
  /** The Talos role of the forwarded call: the lowest role that the method needs. */
  readonly talosRole: "os:reader" | "os:operator" | "os:admin";
  /** Where a reply carries the machine name. Replies with `none` cannot be merged. */
  readonly naming: "inList" | "inMessage" | "none";
}

/** Expands method names to gRPC paths. The default service is MachineService. */
function paths(words: string): string[] {
  return words.trim().split(/\s+/).map((word) =>
    word.includes("/") ? `/${word}` : `/machine.MachineService/${word}`
  );
}

const STREAMS = paths(`
  Copy DiskUsage Dmesg EtcdSnapshot Events ImageList List Logs PacketCapture Read
  cluster.ClusterService/HealthCheck`);

function namingOf(path: string): AllowedMethod["naming"] {
  if (/^\/(?:cosi\.|machine\.(?!MachineService\/))/.test(path)) return "none";
  return STREAMS.includes(path) ? "inMessage" : "inList";
}

function passed(
  role: AllowedMethod["role"],
  talosRole: AllowedMethod["talosRole"],
  words: string,
): AllowedMethod[] {
  return paths(words).map((path) => ({ path, role, talosRole, naming: namingOf(path) }));
}

/** The allowed methods. */
export const ALLOWED_METHODS: readonly AllowedMethod[] = [
  ...passed(
    "Reader",
    "os:reader",
    `
    CPUFreqStats CPUInfo Containers DiskStats DiskUsage Dmesg EtcdAlarmList EtcdMemberList EtcdStatus
    Events Hostname ImageList List LoadAvg Logs LogsContainers Memory Mounts Netstat
    NetworkDeviceStats Processes ServiceList Stats SystemStat Version
    cosi.resource.State/Get cosi.resource.State/List cosi.resource.State/Watch
    inspect.InspectService/ControllerRuntimeDependencies
    machine.ImageService/List machine.ImageService/Verify machine.StorageService/Statfs
    machine.ContentLibraryService/List machine.StoragePoolService/List
    storage.StorageService/Disks time.TimeService/Time`,
  ),
  // Talos runs the checks with the caller's role and needs a kubeconfig for them, which stays on the
  // machine. The replies are progress messages; `secrets.ts` restricts the request.
  ...passed("Reader", "os:admin", "cluster.ClusterService/HealthCheck"),
  ...passed(
    "Operator",
    "os:operator",
    `
    EtcdAlarmDisarm EtcdDefragment EtcdSnapshot ImagePull Reboot Restart ServiceRestart ServiceStart
    ServiceStop Shutdown machine.ImageService/Pull machine.ContentLibraryService/Delete
    machine.HypervisorService/Start machine.HypervisorService/Stop machine.HypervisorService/Reboot`,
  ),
  // Read and Copy are for fixed paths only, see `secrets.ts`.
  ...passed(
    "Operator",
    "os:admin",
    "EtcdDowngradeCancel EtcdDowngradeEnable EtcdDowngradeValidate EtcdForfeitLeadership Read Copy",
  ),
  // A packet capture contains the machine's kernel log and its join requests.
  ...passed("Admin", "os:operator", "PacketCapture"),
  // The screen of a virtual machine can show anything.
  ...passed("Admin", "os:admin", "machine.HypervisorService/Screenshot"),
];

/** The reason why reading files from a machine is refused. */
export const NO_FILES =
  'the files of a machine hold the keys of its cluster; use "talosctl get", "logs" or "list"';

const INSTEAD: readonly (readonly [methods: string, advice: string])[] = [
  [
    `ApplyConfiguration GenerateConfiguration cosi.resource.State/Create cosi.resource.State/Update
     cosi.resource.State/Destroy cosi.resource.State/Teardown cosi.resource.State/TeardownAndDestroy`,
    'the server writes the configuration; put the change into a ConfigPatch and run "batuta ctl apply -f FILE"',
  ],
  [
    "Reset EtcdLeaveCluster EtcdRemoveMemberByID",
    'run "batuta ctl delete machinesetnode MACHINE": the server then drains the node, removes its etcd member and resets the machine',
  ],
  [
    "Bootstrap EtcdRecover",
    'the server bootstraps etcd automatically; "batuta ctl cluster status" shows the progress',
  ],
  [
    "Upgrade Rollback machine.LifecycleService/Install machine.LifecycleService/Upgrade",
    'the server installs the Talos version that the Cluster resource specifies; see "batuta ctl get clusters"',
  ],
  [
    "Kubeconfig",
    'run "batuta ctl kubeconfig CLUSTER"; in place of "talosctl reboot --drain", run "kubectl drain" first',
  ],
  ["GenerateClientConfiguration", 'run "batuta ctl talosconfig CLUSTER"'],
  [
    "MetaWrite MetaDelete",
    "META holds the machine's identity; use MachineLabels for labels and a ConfigPatch for the network",
  ],
  [
    `storage.StorageService/BlockDeviceWipe machine.MDService/Destroy
     machine.LVMService/LogicalVolumeRemove machine.LVMService/PhysicalVolumeRemove
     machine.LVMService/VolumeGroupRemove machine.DebugService/ContainerRun`,
    'it needs full control of the machine; work on the node with "kubectl debug node/NAME"',
  ],
  [
    "machine.ImageService/Import machine.ImageService/Remove",
    'push the image to a registry and run "talosctl image pull"; the kubelet removes unused ones',
  ],
  [
    `machine.HypervisorService/ConsoleStream machine.HypervisorService/VNCStream
     machine.ContentLibraryService/Upload machine.StoragePoolService/Delete`,
    'it needs a direct connection; an Admin gets one with "batuta ctl talosconfig CLUSTER --break-glass"',
  ],
  ["time.TimeService/TimeCheck", 'run "talosctl time" without --check'],
];

/** The methods that are always refused, by path, with advice on what to do instead. */
export const REFUSED: ReadonlyMap<string, string> = new Map(
  INSTEAD.flatMap(([words, advice]) => paths(words).map((path) => [path, advice])),
);
