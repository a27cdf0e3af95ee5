# Six VMs, two of them in an anti-affinity group and one on a volume.
terraform {
  required_providers {
    openstack = { source = "terraform-provider-openstack/openstack" }
  }
}

data "openstack_images_image_v2" "tiny" {
  name = "tiny"
}

resource "openstack_compute_servergroup_v2" "apart" {
  name     = "apart"
  policies = ["anti-affinity"]
}

resource "openstack_compute_instance_v2" "vm" {
  count       = 6
  name        = "vm-${count.index}"
  flavor_name = "m1.tiny"
  image_id    = count.index == 5 ? null : data.openstack_images_image_v2.tiny.id

  network { name = "inner" }

  dynamic "scheduler_hints" {
    for_each = count.index < 2 ? [1] : []
    content { group = openstack_compute_servergroup_v2.apart.id }
  }

  dynamic "block_device" {
    for_each = count.index == 5 ? [1] : []
    content {
      uuid                  = data.openstack_images_image_v2.tiny.id
      source_type           = "image"
      destination_type      = "volume"
      volume_size           = 1
      delete_on_termination = true
    }
  }
}
