// SPDX-License-Identifier: AGPL-3.0-or-later

/** Test cases for logins, and for tasks that act as another user. They run in a container. @module */

import { doesNotMatch, match, strictEqual } from "node:assert/strict";
import { converge, expect, refuse, task } from "../../soulstack/soul/testing.ts";
import { type Cases, offerPackages } from "./container.ts";

const name = "app";

function key(letter: string): string {
  return `ssh-ed25519 AAAA${letter.repeat(64)}`;
}

export const USER_CASES: Cases = {
  async "a task on a host without Node.js finds no program named node"(host) {
    const [found] = await expect(host, "changed", [task("cmd.shell", { cmd: "command -v node" })]);
    strictEqual(found?.registerData?.stdout, "");
  },

  async "core.user takes a user out of a group"(host) {
    const user = (more = {}) => task("user.present", { name, ...more });
    await converge(host, user({ groups: ["sudo", "adm"] }));
    await converge(host, user({ groups_absent: ["sudo", "none"] }));
    strictEqual(await host.sh("id -Gn app"), "app adm");
    await refuse(host, user({ groups_absent: [name] }), /primary group/);
  },

  async "core.user manages the home, comment, password and SSH keys"(host) {
    const user = (more = {}) => task("user.present", { name, ...more });
    const keys = () => host.sh("cat ~app/.ssh/authorized_keys");
    const hash = "$6$salt$marked./1";
    const all = user({ comment: "An App", password_hash: hash, ssh_keys: [`${key("a")} one\n`] });
    doesNotMatch(JSON.stringify(await converge(host, all)), /marked/);
    await expect(host, "ok", [all], true);
    strictEqual(
      await host.sh(`getent passwd app | cut -d: -f5; getent shadow app | cut -d: -f2
        cd ~app; stat -c '%U %a' . .profile .ssh .ssh/*; ls -A /home`),
      `An App\n${hash}\napp 700\napp 644\napp 700\napp 600\napp`,
    );
    await host.sh(`printf '# kept\n${key("b")}' >> ~app/.ssh/authorized_keys`);
    await converge(
      host,
      user({ ssh_keys: [key("c"), `restrict ${key("a")}`], comment: "", password_hash: "!" }),
    );
    strictEqual(await keys(), `restrict ${key("a")}\n# kept\n${key("b")}\n${key("c")}`);
    const twice = ["192.0.2.1", "192.0.2.2"].map((from) => `from="${from}" ${key("a")}`);
    await converge(host, user({ ssh_keys: twice }));
    strictEqual(await keys(), `${twice.join("\n")}\n# kept\n${key("b")}\n${key("c")}`);
    await converge(host, user({ ssh_keys: [key("c")], ssh_keys_exclusive: true }));
    strictEqual(await keys(), `# kept\n${key("c")}`);
    await refuse(host, user({ password_hash: "marked" }), /must be a hash[^:]*$/);
    await refuse(
      host,
      user({ ssh_keys: ["-----BEGIN OPENSSH PRIVATE KEY-----"] }),
      /public SSH keys/,
    );
    await host.sh("ln -sf /etc/shadow ~app/.ssh/authorized_keys");
    await refuse(host, user({ ssh_keys: [key("d")] }), /Permission denied/);
    await converge(host, user({ home: "/srv/deep/app", create_home: true }));
    strictEqual(await host.sh("stat -c %U /srv/deep /srv/deep/app"), "root\napp");
  },

  async "commands, clones, archives and links belong to the user that a task names"(host) {
    await offerPackages(host);
    await host.sh(
      `useradd -m -d /srv/app -G adm app; dpkg -x /opt/packages/git_* /opt/git; cp -r /opt/git/usr/* /usr/
      cd /opt; git init -q -b main origin; cd origin; mkdir -p top/empty; echo 1 >top/f; ln -s f top/l
      tar cf ../a.tar top; git add .; git -c user.name=t -c user.email=t@example.org commit -qm one`,
    );
    const owners = (path: string) => host.sh(`find ${path} -printf '%u\n' | sort -u`);
    const [event] = await expect(host, "changed", [
      task("cmd.shell", {
        user: name,
        cmd: "echo $(id -Gn) $HOME $USER",
        onlyif: "[ $(id -un) = app ]",
      }),
    ]);
    strictEqual(event?.registerData?.stdout, "app adm /srv/app app\n");
    await refuse(host, task("exec.run", { user: "ghost", cmd: "id" }), /user_missing/);

    const clone = { repo: "/opt/origin", path: "/srv/clone" };
    await converge(host, task("git.cloned", { ...clone, user: name }));
    await host.sh(
      "git -C /opt/origin -c user.name=t -c user.email=t@example.org commit -qm two --allow-empty",
    );
    const [pulled] = await expect(host, "changed ok", [
      task("git.pulled", clone),
      task("git.pulled", clone),
    ]);
    match(String(pulled?.changes), /^move/);
    strictEqual(await owners("/srv/clone"), name);
    await refuse(host, task("git.pulled", { ...clone, user: "nobody" }), /other_owner/);

    const unpack = task("archive.extracted", {
      path: "/opt/a.tar",
      dest: "/srv/out",
      owner: name,
      strip_components: 1,
    });
    await converge(host, unpack);
    await host.sh("chown root /srv/out/empty");
    await converge(host, unpack);
    await converge(
      host,
      task("file.symlink", { path: "/srv/out/m", target: "/etc/passwd", owner: name }),
    );
    strictEqual(await owners("/srv/out/*"), name);
    strictEqual(await host.sh("stat -c %U /srv/out /etc/passwd"), "app\nroot");
  },
};
