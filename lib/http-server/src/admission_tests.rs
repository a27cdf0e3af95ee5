use super::{Admission, AdmissionOptions, Load};

fn admission(requests_max: u64, bytes_max: u64) -> Admission {
    Admission::new(AdmissionOptions {
        requests_max,
        bytes_max,
    })
}

#[test]
fn mem_1_count_and_bytes_are_bounded_and_given_back() {
    let admission = admission(4, 100);
    let permits: Vec<_> = ["a", "b", "c", "d"]
        .map(|project| admission.admit(project, 1).expect("there is room"))
        .into();
    assert!(admission.admit("e", 1).is_none());
    drop(permits);
    let large = admission.admit("a", 100).expect("all was given back");
    assert!(admission.admit("b", 1).is_none());
    drop(large);
    assert!(admission.state.lock().expect("no thread panicked").projects.is_empty());
}

#[test]
fn mem_1_a_request_grows_within_the_part_of_its_project() {
    let admission = admission(4, 100);
    let (first, second) = (admission.admit("a", 0), admission.admit("a", 0));
    let first = first.expect("there is room");
    assert_eq!((first.grow(80), first.grow(10)), (Some(()), None));
    let other = admission.admit("b", 0).expect("there is room");
    assert_eq!(
        (other.grow(21), other.grow(20), other.grow(0)),
        (None, Some(()), Some(()))
    );
    drop((first, second, other));
    let state = admission.state();
    assert_eq!((state.total, state.projects.len()), (Load::default(), 0));
}

#[test]
fn each_project_finds_room_however_many_are_busy() {
    for (requests_max, bytes_max, bytes) in [(1000, u64::MAX, 1), (u64::MAX, 1000, 1)] {
        let admission = admission(requests_max, bytes_max);
        let busy = |project| std::iter::from_fn(|| admission.admit(project, bytes)).collect::<Vec<_>>();
        let permits = ["a", "b", "c"].map(busy);
        assert_eq!(permits.each_ref().map(Vec::len), [888, 99, 11]);
    }
}
