# A balancer with an HTTP and a TCP listener over existing guests.
terraform {
  required_providers {
    openstack = { source = "terraform-provider-openstack/openstack" }
  }
}

# Old versions of the provider would ask Neutron.
provider "openstack" {
  use_octavia = true
}

variable "members" {
  type = map(string)
}

variable "subnet" {
  type = string
}

resource "openstack_lb_loadbalancer_v2" "shop" {
  name          = "shop"
  vip_subnet_id = var.subnet
}

resource "openstack_lb_listener_v2" "shop" {
  for_each            = { HTTP = 80, TCP = 7 }
  loadbalancer_id     = openstack_lb_loadbalancer_v2.shop.id
  protocol            = each.key
  protocol_port       = each.value
  allowed_cidrs       = ["203.0.113.0/24"]
  timeout_client_data = 600000
  timeout_member_data = 600000
}

resource "openstack_lb_pool_v2" "shop" {
  for_each    = openstack_lb_listener_v2.shop
  name        = each.key
  listener_id = each.value.id
  protocol    = each.key
  lb_method   = "ROUND_ROBIN"
}

resource "openstack_lb_member_v2" "web" {
  for_each      = var.members
  name          = each.key
  pool_id       = openstack_lb_pool_v2.shop["HTTP"].id
  subnet_id     = var.subnet
  address       = each.value
  protocol_port = 80
}

resource "openstack_lb_member_v2" "echo" {
  pool_id       = openstack_lb_pool_v2.shop["TCP"].id
  address       = var.members["a"]
  protocol_port = 7
}

resource "openstack_lb_monitor_v2" "web" {
  pool_id     = openstack_lb_pool_v2.shop["HTTP"].id
  type        = "HTTP"
  delay       = 3
  timeout     = 2
  max_retries = 1
}

resource "openstack_networking_floatingip_v2" "shop" {
  pool    = "public"
  port_id = openstack_lb_loadbalancer_v2.shop.vip_port_id
}
