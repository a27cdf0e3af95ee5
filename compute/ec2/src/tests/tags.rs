use super::rights::with_everything;
use super::*;

#[tokio::test(start_paused = true)]
async fn every_kind_has_tags_that_can_be_listed_in_pages_and_removed() {
    let world = with_everything().await;
    let names = [
        "$vm", "$ami", "$key", "$vpc", "$subnet", "$eni", "$sg", "$rule", "$ip", "$vol", "$snap",
    ];
    let resources: String = (1..)
        .zip(names)
        .map(|(number, name)| format!(" ResourceId.{number}={name}"))
        .collect();
    world
        .run(&format!(
            "CreateTags{resources} Tag.1.Key=Name Tag.1.Value=n Tag.2.Key=a/b=c~ Tag.2.Value=<&> Tag.3.Key=empty"
        ))
        .await;
    let (mut found, mut token) = (Vec::new(), String::new());
    loop {
        let body = world
            .send(&root("p"), &format!("DescribeTags MaxResults=2 NextToken={token}"))
            .await
            .body;
        let [ids, keys, values] = ["resourceId", "key", "value"].map(|element| texts(&body, element));
        found.extend((0..ids.len()).map(|at| format!("{} {} {}", ids[at], keys[at], values[at])));
        let Some(next) = texts(&body, "nextToken").pop() else {
            break;
        };
        token = next.to_owned();
    }
    let tags = ["Name n", "a/b=c~ &lt;&amp;&gt;", "empty "];
    let mut expected: Vec<_> = names
        .iter()
        .flat_map(|name| tags.map(|tag| world.expand(&format!("{name} {tag}"))))
        .collect();
    found.sort();
    expected.sort();
    assert_eq!(found, expected);

    let all = names.join(",");
    let script = format!(
        "DeleteTags{resources} Tag.1.Key=Name Tag.1.Value=other Tag.2.Key=a/b=c~ Tag.3.Key=empty Tag.3.Value=
         DeleteTags{resources} Tag=
         DescribeTags -> resourceId={all}
         DescribeTags Filter.1.Name=tag:Name Filter.1.Value.1=n Filter.2.Name=resource-type Filter.2.Value.1=vpc -> resourceId=$vpc
         DeleteTags{resources}
         DescribeTags -> resourceId=
         DescribeVolumesModifications -> targetSize=2"
    );
    world.run(&script).await;
}

#[tokio::test(start_paused = true)]
async fn a_tag_that_one_resource_cannot_take_changes_none() {
    let world = with_everything().await;
    let fifty: String = (1..=50).map(|number| format!(" Tag.{number}.Key={number}")).collect();
    let long = "v".repeat(256);
    let script = format!(
        "CreateTags ResourceId.1=$snap{fifty}
         CreateTags ResourceId.1=$key ResourceId.2=$snap Tag.1.Key=k -> TagLimitExceeded
         CreateTags ResourceId.1=$key ResourceId.2=$sg Tag.1.Key=k Tag.1.Value={long} -> InvalidParameterValue
         CreateTags ResourceId.1=$key ResourceId.2=$vol Tag.1.Key=k Tag.1.Value={long} -> InvalidParameterValue
         CreateTags ResourceId.1=$key Tag.1.Key=k Tag.1.Value={long}v -> InvalidParameterValue
         CreateTags ResourceId.1=$key Tag.1.Key=AWS:vpc -> InvalidParameterValue
         CreateTags ResourceId.1=$key ResourceId.2=rtb-1 Tag.1.Key=k -> InvalidID
         CreateTags ResourceId.1=$key ResourceId.2=$vm Tag.1.Key=name -> InvalidParameterValue
         DescribeKeyPairs -> key=
         CreateTags ResourceId.1=$vm Tag.1.Key=Name Tag.1.Value={long}
         DescribeInstances -> value={long}"
    );
    world.run(&script).await;
}
