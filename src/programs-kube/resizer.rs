//! Lets a cloud disk grow when its claim asks for more, as the external-resizer of a CSI driver does. The disk grows while
//! it is mounted.

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use serde::Deserialize;
use serde_json::{Value, json};
use stormglass_kube::client::{self, Patch};
use stormglass_kube::csi::disk::DISK_DRIVER;
use stormglass_kube::machine::plane::API;
use stormglass_kube::volume::matching::requested;
use stormglass_lab::Sim;
use stormglass_lab::sim::Client;

use crate::plane::{DISK_CONTROLLER, Plane, text};
use crate::volumes::Known;

#[derive(Default)]
pub struct Resizer {
    /// It writes the new sizes to the API.
    writer: Option<Client<()>>,
}

/// The bytes of a quantity, such as `2Gi`.
fn bytes_of(quantity: &Value) -> i64 {
    let claim = json!({"spec": {"resources": {"requests": {"storage": quantity}}}});
    PersistentVolumeClaim::deserialize(claim).map_or(0, |claim| requested(&claim))
}

impl Resizer {
    /// Call it often. A write that has failed is made again at a later call.
    pub fn serve(&mut self, sim: &Sim, plane: &Plane, disks: &mut Known) {
        if self.writer.as_ref().is_some_and(|writer| sim.lab().world.running(writer.process())) {
            return;
        }

        for claim in plane.objects("persistentvolumeclaims") {
            let wanted = claim.value["spec"]["resources"]["requests"]["storage"].clone();
            let present = &claim.value["status"]["capacity"]["storage"];
            if present.is_null() || *present == wanted || bytes_of(&wanted) <= bytes_of(present) {
                continue;
            }

            let name = text(&claim.value["spec"]["volumeName"]).to_owned();
            let volume = plane.find("persistentvolumes", "", &name);
            if volume["spec"]["csi"]["driver"] != DISK_DRIVER || sim.is_kept_down(DISK_CONTROLLER) {
                continue;
            }
            disks.grow(sim, text(&volume["spec"]["csi"]["volumeHandle"]), bytes_of(&wanted).unsigned_abs());

            self.writer = Some(sim.start_command(DISK_CONTROLLER, async move {
                let api = client::Client::new(API);
                let of_volume = Patch::Merge(json!({"spec": {"capacity": {"storage": wanted}}}));
                let of_claim = Patch::Merge(json!({"status": {"capacity": {"storage": wanted}}}));

                if api.patch::<PersistentVolume>("", &name, &of_volume).await.is_ok() {
                    let _is_made_again =
                        api.patch_status::<PersistentVolumeClaim>(&claim.namespace, &claim.name, &of_claim).await;
                }
            }));
            return;
        }
    }
}
