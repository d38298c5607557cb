// SPDX-License-Identifier: AGPL-3.0-or-later

package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/vmware/govmomi"
	"github.com/vmware/govmomi/find"
	"github.com/vmware/govmomi/simulator"
	"github.com/vmware/govmomi/view"
	"github.com/vmware/govmomi/vim25/mo"
	"github.com/vmware/govmomi/vim25/soap"
	"github.com/vmware/govmomi/vim25/types"
)

// runVcsim serves govmomi's simulator on loopback, and at /machines the VMs that were added to it.
func runVcsim(ctx context.Context) error {
	model := simulator.VPX()
	check(model.Create())

	server := model.Service.NewServer()
	c := must(govmomi.NewClient(ctx, server.URL, true))
	kind := []string{"VirtualMachine"}

	model.Service.ServeMux.HandleFunc("/machines", func(w http.ResponseWriter, _ *http.Request) {
		all := must(view.NewManager(c.Client).CreateContainerView(ctx, c.ServiceContent.RootFolder, kind, true))
		defer all.Destroy(ctx)

		var found []mo.VirtualMachine

		if err := all.Retrieve(ctx, kind, []string{"name", "config.extraConfig", "runtime.powerState"}, &found); err != nil {
			http.Error(w, err.Error(), http.StatusConflict)

			return
		}

		machines := []map[string]any{}

		for _, vm := range found {
			if vm.Config == nil || strings.HasPrefix(vm.Name, "DC0_") {
				continue
			}

			machine := map[string]any{"ref": vm.Self.Value, "name": vm.Name, "guest": "", "isOn": vm.Runtime.PowerState == on}
			machines = append(machines, machine)

			for _, option := range vm.Config.ExtraConfig {
				if o := option.GetOptionValue(); o.Key == guestKey {
					machine["guest"] = o.Value
				}
			}
		}

		json.NewEncoder(w).Encode(machines)
	})
	must(ask("listening", server.URL.String(), ""))

	select {}
}

const (
	guestKey = "guestinfo.talos.config"
	on       = types.VirtualMachinePowerStatePoweredOn
)

func vcenter(ctx context.Context, url string) cloud {
	c := must(govmomi.NewClient(ctx, must(soap.ParseURL(url)), true))

	return func(verb, name, value string) (string, error) {
		finder := find.NewFinder(c.Client)
		vm, err := finder.VirtualMachine(ctx, "/DC0/vm/"+name)

		if _, isMissing := errors.AsType[*find.NotFoundError](err); err != nil && !isMissing {
			return "", err
		}

		isOn := vm != nil && must(vm.PowerState(ctx)) == on

		switch {
		case verb == "create":
			if vm == nil {
				template, folder := must(finder.VirtualMachine(ctx, "/DC0/vm/DC0_H0_VM0")), must(finder.Folder(ctx, "/DC0/vm"))
				check(must(template.Clone(ctx, folder, name, types.VirtualMachineCloneSpec{})).Wait(ctx))
				vm = must(finder.VirtualMachine(ctx, "/DC0/vm/"+name))
			}

			// The simulator drops guest data that comes with a clone.
			guest := []types.BaseOptionValue{&types.OptionValue{Key: guestKey, Value: value}}

			return "", must(vm.Reconfigure(ctx, types.VirtualMachineConfigSpec{ExtraConfig: guest})).Wait(ctx)
		case verb == "start" && !isOn:
			return "", must(vm.PowerOn(ctx)).Wait(ctx)
		case verb == "destroy" && vm != nil:
			if isOn {
				check(must(vm.PowerOff(ctx)).Wait(ctx))
			}

			return "", must(vm.Destroy(ctx)).Wait(ctx)
		}

		return "", nil
	}
}
