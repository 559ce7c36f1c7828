apiVersion: v2
name: timecoin
description: Validators and followers of a TimeCoin network
version: 0.1.0
