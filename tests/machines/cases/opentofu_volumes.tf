# A VM that boots from a volume and has a second one attached.
terraform {
  required_providers {
    openstack = { source = "terraform-provider-openstack/openstack" }
  }
}

variable "size" { default = 1 }

data "openstack_images_image_v2" "tiny" {
  name = "tiny"
}

resource "openstack_blockstorage_volume_v3" "data" {
  name                 = "data"
  description          = "the shop's orders"
  metadata             = { tier = "gold" }
  size                 = var.size
  enable_online_resize = true
}

resource "openstack_compute_instance_v2" "shop" {
  name        = "shop"
  flavor_name = "m1.tiny"
  key_pair    = "test"
  network { name = "inner" }
  block_device {
    uuid                  = data.openstack_images_image_v2.tiny.id
    source_type           = "image"
    destination_type      = "volume"
    volume_size           = 1
    boot_index            = 0
    delete_on_termination = true
  }
}

resource "openstack_compute_volume_attach_v2" "data" {
  instance_id = openstack_compute_instance_v2.shop.id
  volume_id   = openstack_blockstorage_volume_v3.data.id
}

output "server" { value = openstack_compute_instance_v2.shop.id }
output "volume" { value = openstack_blockstorage_volume_v3.data.id }
