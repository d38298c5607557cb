// SPDX-License-Identifier: AGPL-3.0-or-later

/** The namespaces of one real node during one boot, and the state that is kept in them. @module */

import { formatError } from "../../lib/base/errors.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import type { Boot } from "../boot/boot.ts";
import { setControllerError } from "../kubernetes/controllers.ts";
import {
  createNamespaces,
  type Namespaces,
  runScript,
  startLogged,
  writeEnterScript,
} from "./namespaces.ts";
import { GATEWAY, type Site } from "./site.ts";

/** A running node. */
export interface Host extends AsyncDisposable {
  readonly site: Site;
  readonly namespaces: Namespaces;
  /** Holds the logs of its programs, and the script `enter`, which runs a command on the node. */
  readonly directory: string;
  /**
   * Undoes the items that are no longer listed, and applies the others in order. The controller of an
   * item that fails keeps failing until a later call succeeds, or no longer lists the item.
   */
  converge(items: readonly HostItem[]): Promise<void>;
  /** Ends all its processes at once. */
  powerOff(): PromiseLike<void>;
}

/** A part of a node's state: a running program, or the effect of a script. */
export type HostItem =
  | {
    readonly program: string;
    readonly command: readonly string[];
    /** The program restarts when this text changes. */
    readonly config?: string;
  }
  | {
    /** The Talos controller that would report a failure. */
    readonly controller: string;
    readonly apply: string;
    readonly undo?: string;
    readonly args: readonly string[];
  };

/** Replaces file `$1` with text `$2` atomically. */
export const WRITE_FILE =
  'mkdir -p "${1%/*}"; printf "%s\\n" "$2" >/etc/.new$$; mv /etc/.new$$ "$1"';

/** The item for a file under `/etc`. */
export function fileItem(path: string, text: string): HostItem {
  const controller = "files.EtcFileController";
  return { controller, apply: WRITE_FILE, undo: 'rm -f "$1"', args: [path, text] };
}

/** `/var` is mounted in the site, so it survives reboots and leaves nothing on the host's disk. */
const PREPARE_DISK = `
mkdir -p "$1/var"
if [ "$2" = wiped ] && mountpoint -q "$1/var"; then umount -l "$1/var"; fi
mountpoint -q "$1/var" || mount -t tmpfs -o size=16g,mode=755 ephemeral "$1/var"
`;

// With segmentation offload, a veth would pass packets of any size.
const PLUG_IN = `
ip link delete "$2" 2>/dev/null || :
ip link add "$2" gso_max_segs 1 type veth peer name eth0 address "$3" gso_max_segs 1 netns "$1"
ip link set "$2" master switch up
`;

const START = `
directory=$1 address=$2 uuid=$3 boot=$4 version=$5 minor=$6
mount -t proc proc /proc
mount --bind "$directory/var" /var
for disk in "$directory"/../*/var; do umount -l "$disk" 2>/dev/null || :; done
mount -t tmpfs -o mode=755 run /run
mkdir -p /var/lib /var/log /run/etc/ssl/certs /run/etc/cni/net.d /run/etc/kubernetes/manifests
ln -sfn /run /var/run
cp -r /etc/alternatives /etc/passwd /etc/group /run/etc
mount --bind /run/etc /etc
# Before Talos 1.14, the CNI's configuration survives a boot, so the Node is Ready before its agent.
if [ "$minor" -lt 14 ]; then mkdir -p /var/etc-cni/net.d; mount --bind /var/etc-cni /etc/cni; fi
cp "$directory/../ca.crt" /etc/ssl/certs/ca-certificates.crt
echo "PRETTY_NAME=\\"Talos ($version)\\"" >/etc/os-release
# Without DMI, the kubelet reports the machine ID as the system UUID.
echo "$uuid" >/etc/machine-id
[ ! -d /sys/class/dmi ] || mount -t tmpfs dmi /sys/class/dmi
echo "$boot" >/run/boot_id
mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
for cgroups in $(findmnt -lno TARGET -t cgroup,cgroup2); do mount -o remount,bind,ro "$cgroups"; done
mount --make-rshared /
ip link set lo up
ip link set eth0 up
ip address add "$address/24" dev eth0
ip route add default via ${GATEWAY} metric 1025
cd /proc/sys/net
echo 1 | tee ipv4/ip_forward bridge/bridge-nf-call-iptables
echo 0 | tee ipv4/conf/*/rp_filter ipv4/conf/*/send_redirects
`;

/** Creates the node's namespaces, and connects them to the site's switch. */
export async function startHost(boot: Boot, site: Site): Promise<Host> {
  const { hardware: { address, mac, uuid }, disk } = boot.core;
  const directory = `${site.directory}/${address}`;
  await runScript(site.namespaces, PREPARE_DISK, directory, disk.kubeletCa ? "kept" : "wiped");
  await using cleanup = new AsyncDisposableStack();
  const applied = new Map<string, { readonly isProgram: boolean; undo(): Promise<unknown> }>();
  cleanup.defer(async () => {
    for (const { isProgram, undo } of applied.values()) if (isProgram) await undo();
  });
  const { pid, namespaces, [Symbol.asyncDispose]: powerOff } = cleanup.use(
    await createNamespaces(site.namespaces, [
      "--mount",
      "--net",
      "--pid",
      "--uts",
      "--ipc",
      "--cgroup",
    ]),
  );
  await runScript(site.namespaces, PLUG_IN, pid, address, mac);
  await runScript(
    namespaces,
    START,
    directory,
    address,
    uuid,
    boot.id,
    boot.version,
    String(talosMinor(boot.version)),
  );
  await writeEnterScript(namespaces, directory);
  const apply = async (item: HostItem): Promise<() => Promise<unknown>> => {
    if ("program" in item) {
      return startLogged(namespaces, `${directory}/${item.program}.log`, item.command).close;
    }
    await runScript(namespaces, item.apply, ...item.args);
    return async () => {
      if (item.undo === undefined) return;
      await runScript(namespaces, item.undo, ...item.args).catch((error) => {
        if (!boot.signal.aborted) boot.core.log.warn("real node cannot undo a setting", { error });
      });
    };
  };
  const controllers = new Set<string>();
  const started = cleanup.move();
  return {
    site,
    namespaces,
    directory,
    powerOff,
    async converge(items) {
      const wanted = new Map(items.map((item) => [JSON.stringify(item), item]));
      for (const [key, { undo }] of [...applied].reverse()) {
        if (!wanted.has(key) && applied.delete(key)) await undo();
      }
      const errors = new Map<string, string>();
      for (const [key, item] of wanted) {
        if (applied.has(key)) continue;
        try {
          applied.set(key, { isProgram: "program" in item, undo: await apply(item) });
        } catch (error) {
          if ("program" in item) throw error;
          controllers.add(item.controller);
          errors.set(item.controller, formatError(error));
        }
      }
      for (const name of controllers) setControllerError(boot, name, errors.get(name));
    },
    [Symbol.asyncDispose]: () => started.disposeAsync(),
  };
}
