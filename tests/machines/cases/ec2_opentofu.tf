# Two instances, one of them with a root volume. The test adds the provider block of docs/ec2.md, and changes the variables.
variable "public_key" {}
variable "type" { default = "m1.tiny" }
variable "size" { default = 1 }
variable "groups" {
  type    = set(string)
  default = ["ssh"]
}
variable "tags" {
  type    = map(string)
  default = { Name = "first", stage = "test", owner = "shop" }
}

data "aws_ami" "tiny" {
  owners      = ["self"]
  most_recent = true
  filter {
    name   = "name"
    values = ["tin*"]
  }
}

resource "aws_key_pair" "me" {
  key_name   = "me"
  public_key = var.public_key
  tags       = var.tags
}

resource "aws_security_group" "ssh" {
  name = "ssh"
  tags = var.tags
}

resource "aws_vpc_security_group_ingress_rule" "ssh" {
  security_group_id = aws_security_group.ssh.id
  description       = "from anywhere"
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "tcp"
  from_port         = 22
  to_port           = 22
  tags              = var.tags
}

resource "aws_security_group" "web" {
  name        = "web"
  description = "rules in the group's own block"
  ingress {
    protocol    = "tcp"
    from_port   = 80
    to_port     = 81
    cidr_blocks = ["10.0.0.0/8", "192.168.0.0/16"]
  }
  ingress {
    protocol        = "icmp"
    from_port       = -1
    to_port         = -1
    self            = true
    security_groups = [aws_security_group.ssh.id]
  }
  egress {
    protocol    = "-1"
    from_port   = 0
    to_port     = 0
    cidr_blocks = ["0.0.0.0/0"]
  }
}

locals {
  groups = { ssh = aws_security_group.ssh.id, web = aws_security_group.web.id }
}

resource "aws_instance" "app" {
  ami                    = data.aws_ami.tiny.id
  instance_type          = var.type
  key_name               = aws_key_pair.me.key_name
  vpc_security_group_ids = [for name in var.groups : local.groups[name]]
  user_data              = "#!/bin/sh\necho from tofu\n"
  tags                   = var.tags
}

resource "aws_instance" "rooted" {
  ami           = data.aws_ami.tiny.id
  instance_type = "m1.tiny"
  root_block_device {
    volume_size = var.size
    volume_type = "gp3"
  }
}

resource "aws_ebs_volume" "data" {
  availability_zone = aws_instance.app.availability_zone
  size              = var.size
  type              = "gp2"
  tags              = var.tags
}

resource "aws_volume_attachment" "data" {
  device_name = "/dev/sdf"
  instance_id = aws_instance.app.id
  volume_id   = aws_ebs_volume.data.id

  force_detach = true
}

resource "aws_ebs_snapshot" "data" {
  volume_id   = aws_ebs_volume.data.id
  description = "the empty volume"
  tags        = var.tags
}

resource "aws_eip" "app" {
  domain   = "vpc"
  instance = aws_instance.app.id
  tags     = var.tags
}

output "made" {
  value = {
    app     = aws_instance.app.id
    rooted  = aws_instance.rooted.id
    root    = aws_instance.rooted.root_block_device[0].volume_id
    data    = aws_ebs_volume.data.id
    address = aws_eip.app.public_ip
  }
}

data "aws_ec2_instance_type" "tiny" {
  instance_type = "m1.tiny"
}
