// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Test cases for accounts, file owners, mounts, kernel settings and firewalls. They run in a
 * container.
 *
 * @module
 */

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { JsonObject } from "@bufbuild/protobuf";
import { createAuthority, issue } from "../../lib/rpc/stream/testing_certificates.ts";
import { converge, expect, refuse, task } from "../../soulstack/soul/testing.ts";
import type { Cases } from "./container.ts";

const FILE_SERVER = `import http.server as h, ssl
server = h.HTTPServer(("", 443), h.SimpleHTTPRequestHandler)
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("pem")
server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever()`;

/** Prints the addresses whose packets reach port 22. Nothing listens there, so they get a refusal. */
const PORT_PROBE = `import socket
for n in range(2, 6):
  try: socket.create_connection(("192.0.2.1", 22), 1, (f"192.0.2.{n}", 0))
  except ConnectionRefusedError: print(n)
  except TimeoutError: pass`;

export const SYSTEM_CASES: Cases = {
  async "facts name the system and the address of the default route"(host) {
    const { sid, os, network } = JSON.parse(
      await host.sh(`hostname web; echo 127.0.1.1 web.example web >/etc/hosts
      ip link add one type veth peer name two mtu 1400; ip link set one up; ip link set two up
      ip address add 10.1.0.2/24 dev one; ip address add 10.2.0.2/24 dev two; ip route add default dev one
      batuta soul facts`),
    );
    deepStrictEqual([sid, os.family, os.codename, os.pkg_mgr, os.init_system, network.primary_ip], [
      "web.example",
      "debian",
      "bookworm",
      "apt",
      "systemd",
      "10.1.0.2",
    ]);
    match(JSON.stringify(network.interfaces), /"two","ipv4":\["10.2.0.2\/24"\][^}]*"mtu":1400/);
  },

  async "core.user and core.group create, update and remove accounts"(host) {
    const group = task("group.present", { name: "app", gid: 700 });
    const user = task("user.present", { name: "app", uid: 701, system: true, groups: ["adm"] });
    const file = task("file.present", { path: "/srv/f", owner: "app", group: "app", mode: "4750" });
    await refuse(host, file, /user_missing/);
    await expect(host, "changed changed changed", [group, user, file], true);
    for (const each of [group, user, file]) await converge(host, each);
    await converge(host, task("line.present", { path: "/srv/f", line: "x" }));
    strictEqual(await host.sh("stat -c '%u %g %a' /srv/f"), "701 700 4750");
    await refuse(host, task("group.absent", { name: "app" }), /primary group of "app"/);
    await converge(
      host,
      task("user.present", {
        name: "app",
        shell: "/bin/false",
        home: "/srv/app",
        group: "users",
        groups: ["app"],
      }),
    );
    strictEqual(
      await host.sh("getent passwd app; id -Gn app"),
      "app:x:701:100::/srv/app:/bin/false\nusers adm app",
    );
    await refuse(host, task("user.present", { name: "app", uid: 702 }), /id_differs/);
    await refuse(host, task("user.present", { name: "other", uid: 701 }), /id_taken/);
    await refuse(host, task("user.absent", { name: "root" }), /protected/);
    await expect(host, "changed failed", [task("user.absent", { name: "app" }), file], true);
    await converge(host, task("user.absent", { name: "app" }));
    await converge(host, task("group.absent", { name: "app" }));
    await host.sh("! grep -w app /etc/passwd /etc/group");
  },

  async "without root, a dry run fails where the run does"(host) {
    const nobody = host.through(
      "setpriv",
      "--reuid=65534",
      "--regid=65534",
      "--clear-groups",
      "env",
      "HOME=/tmp",
    );
    await converge(nobody, task("file.present", { path: "/tmp/f" }));
    await refuse(nobody, task("file.present", { path: "/srv/f" }), /permission_denied/);
    await refuse(nobody, task("file.present", { path: "/tmp/f", owner: "root" }), /needs_root/);
    await refuse(nobody, task("user.present", { name: "app" }), /needs_root/);
  },

  async "core.mount mounts, remounts and unmounts, and keeps the other lines of fstab"(host) {
    await host.sh("echo '# kept' >/etc/fstab; mkdir /srv/from; echo old >/srv/from/f");
    const mount = { path: "/srv/a b/", source: "tmpfs", fstype: "tmpfs", opts: "size=1m,noexec" };
    await converge(host, task("mount.present", mount));
    await converge(host, task("mount.present", { ...mount, opts: "size=2M,nosuid" }));
    match(await host.sh("findmnt -no OPTIONS '/srv/a b'"), /^rw,nosuid,relatime,size=2048k/);
    await converge(host, task("mount.mounted", { ...mount, opts: "ro" }));
    await refuse(host, task("file.present", { path: "/srv/a b/f" }), /permission_denied/);
    const bind = { path: "/srv/d/to", source: "/srv/from", fstype: "none", opts: "bind" };
    await refuse(host, task("mount.present", { ...bind, path: mount.path }), /occupied/);
    await converge(host, task("mount.unmounted", { path: mount.path }));
    await refuse(
      host,
      task("mount.present", { ...mount, opts: "wrong" }),
      /program_failed/,
      "changed",
    );
    strictEqual(
      await host.sh("cat /etc/fstab"),
      "# kept\ntmpfs /srv/a\\040b tmpfs size=2M,nosuid 0 0",
    );
    await converge(host, task("mount.present", bind));
    await refuse(
      host,
      task("directory.absent", { path: "/srv/d", recursive: true }),
      /unmount "\/srv\/d\/to"/,
    );
    await refuse(host, task("directory.absent", { path: "/srv/../mnt/" }), /protected/);
    for (const { path } of [mount, bind]) await converge(host, task("mount.absent", { path }));
    await converge(host, task("mount.mounted", { ...mount, path: "/dev/shm" }));
    await host.sh("touch /srv/bound; mount --bind /srv/from/f /srv/bound");
    await converge(host, task("file.present", { path: "/srv/bound", content: "new" }));
    strictEqual(
      await host.sh("find /srv -name '.soul-*'; cat /etc/fstab /srv/from/f"),
      "# kept\nnew",
    );
  },

  async "core.sysctl sets and stores values, and stores none that the kernel refuses"(host) {
    const [name, range] = ["net.ipv4.ip_default_ttl", "net.ipv4.ip_local_port_range"];
    await converge(host, task("sysctl.present", { name, value: 99, filename: "own" }));
    await converge(
      host,
      task("sysctl.present", { name: range, value: "2000 3000", filename: "own.conf" }),
    );
    strictEqual(
      await host.sh(`sysctl -n ${name}; cat /etc/sysctl.d/own.conf`),
      `99\n${name} = 99\n${range} = 2000 3000`,
    );
    await refuse(host, task("sysctl.present", { name, value: 999 }), /refused/, "changed");
    const all = { settings: { "net.none": 1, [name]: "0x10" }, filename: "own" };
    await refuse(host, task("sysctl.applied", all), /unknown_key/);
    await converge(host, task("sysctl.applied", { ...all, ignore_failures: true }));
    await host.sh(`sysctl -w ${name}=64`);
    await converge(
      host,
      task("sysctl.applied", { ...all, ignore_failures: true, reload: "always" }),
    );
    strictEqual(await host.sh(`sysctl -n ${name}`), "16");
    await host.sh(`echo ${name}=32 >>/etc/sysctl.conf`);
    const [overridden] = await expect(host, "ok", [
      task("sysctl.applied", { ...all, ignore_failures: true }),
    ]);
    match(
      String(overridden?.warnings),
      /"\/etc\/sysctl.conf" sets net.ipv4.ip_default_ttl to "32"/,
    );
  },

  async "core.firewall manages ufw rules without enabling ufw"(host) {
    const ban = { port: 22, action: "deny", source: "10.1.2.3/12" };
    match(
      String((await converge(host, task("firewall.present", { port: 22 }))).warnings),
      /is off/,
    );
    await converge(host, task("firewall.present", ban));
    match(
      await host.sh("ufw show added"),
      /deny from 10.0.0.0\/12 to any port 22 proto tcp\nufw allow 22\/tcp$/,
    );
    await converge(host, task("firewall.absent", ban));
    match(
      await host.sh("ufw show added; grep ^ENABLED /etc/ufw/ufw.conf"),
      /:\nufw allow 22\/tcp\nENABLED=no$/,
    );
  },

  async "core.firewall turns ufw on, and an address that is allowed later gets through"(host) {
    await host.sh(`ip netns add client; ip link add eth0 type veth peer eth0 netns client
      ip addr add 192.0.2.1/24 dev eth0; ip link set eth0 up; ip -n client link set eth0 up
      for n in 2 3 4 5; do ip -n client addr add 192.0.2.$n/24 dev eth0; done`);
    const admitted = () =>
      host.sh(`nsenter --net=/run/netns/client python3 -c '${PORT_PROBE}' | xargs`);
    const rule = (more: JsonObject) =>
      converge(host, task("firewall.present", { port: 22, ...more }));
    await refuse(host, task("firewall.enabled"), /lockout: No rule allows the SSH port 22/);
    await rule({});
    await converge(host, task("firewall.enabled"));
    await rule({ source: "192.0.2.2" });
    await rule({ action: "deny" });
    await host.sh("ufw allow from 192.0.2.4 to any port 22 proto tcp comment late");
    strictEqual(await admitted(), "2");
    await rule({ source: "192.0.2.3" });
    await rule({ source: "192.0.2.4" });
    strictEqual(await admitted(), "2 3 4");
    await rule({ interface: "eth0" });
    await rule({ source: "192.0.2.3", action: "deny" });
    strictEqual(await admitted(), "2 4 5");
  },

  async "core.firewall manages firewalld rules"(host) {
    await host.sh("rm /usr/sbin/ufw");
    const ban = { port: 53, proto: "udp", action: "deny", source: "10.0.0.1", zone: "dmz" };
    await converge(host, task("firewall.present", ban));
    await converge(host, task("firewall.present", { port: 8080, zone: "dmz" }));
    match(
      await host.sh("cat /etc/firewalld/zones/dmz.xml"),
      /port="8080".*address="10.0.0.1".*<drop/s,
    );
    const range = { port: 90, last_port: 99 };
    await converge(host, task("firewall.present", { ...range, source: "10.0.0.1" }));
    const denial = await converge(host, task("firewall.present", { ...range, action: "deny" }));
    match(String(denial.warnings), /90-99\/tcp also blocks the sources/);
    await converge(host, task("firewall.absent", ban));
  },

  async "core.firewall changes the runtime and permanent rules of a running firewalld"(host) {
    await host.sh(
      "rm /usr/sbin/ufw; systemctl start firewalld; firewall-cmd --add-port=1/tcp",
    );
    const ports = () => host.sh("firewall-cmd --list-ports; firewall-cmd --permanent --list-ports");
    await converge(host, task("firewall.present", { port: 8080 }));
    strictEqual(await ports(), "1/tcp 8080/tcp\n8080/tcp");
    await converge(host, task("firewall.absent", { port: 8080 }));
    strictEqual(await ports(), "1/tcp\n");
  },

  async "the packed agent unpacks archives and trusts the host's CAs"(host) {
    const authority = await createAuthority();
    const { cert, key } = await issue(authority, "CN=files");
    await host.sh(`cd /opt; echo a=1 >f; tar czf f.tgz f; python3 -m zipfile -c f.zip f
      echo 127.0.0.1 localhost other.test >/etc/hosts
      echo '${key.replaceAll("ED25519 ", "")}${cert}' >pem
      mkdir -p /etc/ssl/certs; echo '${authority.cert}' >/etc/ssl/certs/ca-certificates.crt
      systemd-run --same-dir python3 -c '${FILE_SERVER}'`);
    const at = (place: string) => ({ url: `https://${place}`, allow_private: true });
    await expect(host, "ok", [
      task("http.probe", at("localhost/f"), { retryCount: 100, retryDelay: "200ms" }),
    ]);
    for (const name of ["other.test", "127.0.0.2"]) {
      await refuse(host, task("http.probe", at(`${name}/f`)), /certificate/i, "unknown");
    }
    for (const name of ["f.tgz", "f.zip"]) {
      await converge(
        host,
        task("url.fetched", { ...at(`localhost/${name}`), path: "/srv/archive" }),
        name === "f.tgz" ? "changed" : "unknown",
      );
      await converge(host, task("archive.extracted", { path: "/srv/archive", dest: "/srv/out" }));
      match(
        (await converge(
          host,
          task("line.present", { path: "/srv/out/f", regexp: "^a=", line: "a=2" }),
        )).diff,
        /\n\+a=2/,
      );
    }
  },
};
