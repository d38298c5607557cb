// SPDX-License-Identifier: AGPL-3.0-or-later

/** A machine of the lab that boots from the network, behind OpenIPMI's simulated BMC. @module */

import { writeProgram } from "../../lib/base/write_program.ts";
import { emptyDisk } from "../../lab/disk.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { type EmulatedMachine, startMachine } from "../../lab/machine.ts";
import { freeUdpPort } from "../support/ports.ts";
import { Program } from "./programs.ts";

/** The BMC reads and writes the power as a file. */
const CHASSIS = `#!/bin/sh
file="$(dirname "$0")/power"
case "$1 $2" in
  "get power") echo "power:$(cat "$file")" ;;
  "set power") printf %s "$3" >"$file" ;;
esac
`;

const CONTROLLER = `mc_setbmc 0x20
mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02
mc_enable 0x20
`;

/** A bare-metal machine with a BMC. It starts powered on. */
export class Board implements AsyncDisposable {
  readonly hardware = hardwareOf("board", 1);
  readonly ipmi = {
    address: "127.0.0.1",
    port: freeUdpPort(),
    username: "admin",
    password: "of-the-board",
  };
  /** Each boot with its image, and each wipe. */
  readonly history: string[] = [];
  /** While true, a wipe cannot finish. */
  isWipeHeld = false;
  machine: EmulatedMachine | undefined;
  readonly #bmc: Program;
  readonly #powerFile: string;
  readonly #kernelArgs: string;
  #disk = emptyDisk();
  #image = "";

  constructor(folder: string, kernelArgs: string) {
    this.#kernelArgs = kernelArgs;
    this.#powerFile = `${folder}/power`;
    const { port, username, password } = this.ipmi;
    const lan = [
      'name "board"',
      "set_working_mc 0x20",
      "startlan 1",
      `addr 127.0.0.1 ${port}`,
      "priv_limit admin",
      "allowed_auths_admin md5",
      `guid ${this.hardware.uuid.replaceAll("-", "")}`,
      "endlan",
      `chassis_control "${folder}/chassis"`,
      `user 2 true "${username}" "${password}" admin 10 md5\n`,
    ].join("\n");
    for (const [name, text] of Object.entries({ lan, controller: CONTROLLER, power: "1" })) {
      Deno.writeTextFileSync(`${folder}/${name}`, text, { mode: 0o600 });
    }
    writeProgram(`${folder}/chassis`, CHASSIS);
    this.#bmc = new Program([
      "ipmi_sim",
      "-n",
      "-c",
      `${folder}/lan`,
      "-f",
      `${folder}/controller`,
      "-s",
      folder,
    ]);
    this.#boot("agent");
  }

  readonly answers = {
    /** Applies the BMC's power state, with `image` for the next boot. Returns the running image. */
    netboot: async (_id: string, image: string): Promise<string> => {
      const hasShutDown = this.machine?.calls.has("Shutdown") && !this.machine.view().isOn;
      if (hasShutDown) await Deno.writeTextFile(this.#powerFile, "0");
      if (await Deno.readTextFile(this.#powerFile) === "0") {
        await this.machine?.close();
        this.machine = undefined;
      } else if (this.machine === undefined) this.#boot(image);
      return this.machine?.view().address ? this.#image : "";
    },
    wipe: (): void => {
      if (this.isWipeHeld) throw new Error("still wiping");
      this.history.push("wipe");
      this.#disk = emptyDisk();
    },
  };

  #boot(image: string): void {
    this.history.push(this.#image = image);
    // The agent runs from memory, whatever is on the disk; it reads the node token from there.
    const medium = image === "agent"
      ? {
        extensions: ["metal-agent:v0.1.3"],
        disk: { ...emptyDisk(), meta: new Map(this.#disk.meta) },
      }
      : { talosVersion: `v${image}`, disk: this.#disk };
    this.machine = startMachine({
      kernelArgs: this.#kernelArgs,
      hardware: this.hardware,
      bindAddress: "127.0.0.1",
      ...medium,
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.machine?.close();
    await this.#bmc.kill();
  }
}
